"""Runs `lifeboat drill service` on services with mistakes, and on their corrections.

The exit code is 1 unless every run has the expected result and the right counts.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lifeboat_tests.bugs.bills import serve_bills
from lifeboat_tests.bugs.table import ERRORS, OTHERS, PUBLISHED, Bug
from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.readme import expect_shown

RUN_SECONDS = 900
FAILED = 10
FAILURES = ["single-failure", "lasting-failure", "lost-response"]
SHOWN_IN_README = "acts-in-background"


@dataclass(frozen=True)
class Case:
    bug: Bug
    is_fixed: bool
    has_all_faults: bool

    @property
    def name(self) -> str:
        return self.bug.service + (" fixed" if self.is_fixed else "")

    def command(self, bills: str) -> list[str]:
        run = f"{sys.executable} -m lifeboat_tests.bugs.services {self.name}"
        command = [str(find_lifeboat()), "drill", "service", "--run", run, "--json"]
        command += ["--send", self.bug.send, "--out", "out", *self.bug.options]
        if self.bug.bills:
            command += ["--dependency", f"BILLS={bills}", "--work", "cat bills.txt"]
        if not self.has_all_faults:
            command += ["--fault", self.bug.fault, "--idle", "8s"]
        return command

    def find_mistake(self, code: int, result: Any, billed: list[str]) -> str | None:
        drills = result["drills"]
        if self.is_fixed or self.bug.cause is None:
            if code != 0:
                return f"exit code {code}"
        elif code != FAILED:
            return f"exit code {code}"
        elif not any(self.bug.cause in (drill["cause"] or "") for drill in drills):
            return "another cause"
        hits = [row["hits"] for row in result["calls"] if row["call"] == "PUT /bills"]
        expected = dict.fromkeys(FAILURES, self.bug.calls)
        if self.bug.calls and hits != [expected]:
            return f"the faults have hit {hits}"
        is_counted = self.bug.bills and not self.bug.runs_twice
        return compare_with_bills(drills, billed) if is_counted else None


def compare_with_bills(drills: list[Any], billed: list[str]) -> str | None:
    """A poisoned order may be missing, and a waiting one can have its bill."""
    twice = sum(count > 1 for count in Counter(billed).values())
    if twice != sum(drill["done_twice"] or 0 for drill in drills):
        return f"{twice} orders were billed twice"
    missing = sum(drill["sent"] for drill in drills) - len(set(billed))
    most = sum(
        drill["never_done"] + (drill["fault"] == "poison-message") for drill in drills
    )
    least = sum(
        drill["never_done"] - drill["run"]["delivery"]["waiting"] for drill in drills
    )
    return None if least <= missing <= most else f"{missing} orders have no bill"


def run_once(case: Case) -> bool:
    with tempfile.TemporaryDirectory() as directory:
        with serve_bills(Path(directory, "bills.txt")) as bills:
            run = subprocess.run(
                case.command(bills.address),
                cwd=directory,
                capture_output=True,
                text=True,
                timeout=RUN_SECONDS,
                check=False,
            )
        assert run.stdout, run.stderr
        result = json.loads(run.stdout)
        mistake = case.find_mistake(run.returncode, result, bills.orders)
        report = Path(directory, "out/report.md").read_text()
        if mistake:
            print(f"== {case.name}: {mistake}\n{run.stderr}{report}", file=sys.stderr)
        elif case.name == SHOWN_IN_README:
            text = report.replace("**", "").replace("BILLS", "DATABASE")
            expect_shown("crash: order", text)
    return mistake is None


def run_case(case: Case, rounds: int) -> bool:
    started = time.monotonic()
    expected = sum(run_once(case) for _ in range(rounds))
    seconds = (time.monotonic() - started) / rounds
    print(f"{case.name}: {expected} of {rounds} as expected, {seconds:.0f} s each")
    sys.stdout.flush()
    return expected == rounds


def main() -> None:
    bugs = {bug.service: bug for bug in PUBLISHED + OTHERS + ERRORS}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("versions", choices=["faulty", "fixed", "both"])
    parser.add_argument("--only", nargs="+", choices=bugs, default=list(bugs))
    parser.add_argument("--all-faults", action="store_true", help="the default list")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=4)
    arguments = parser.parse_args()
    versions = {"faulty": [False], "fixed": [True], "both": [False, True]}
    cases = [
        Case(bugs[name], is_fixed, arguments.all_faults)
        for name in arguments.only
        for is_fixed in versions[arguments.versions]
    ]
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(lambda case: run_case(case, arguments.rounds), cases))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
