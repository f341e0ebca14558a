"""Runs the test of a service of `examples/billing`, correct or with planted mistakes.

The exit code is 1 unless every run has the expected result.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lifeboat_nats import FAULTS

from lifeboat_tests.paths import ROOT, find_go, find_lifeboat
from lifeboat_tests.service.mistakes import MISTAKES, Mistake

RUN_SECONDS = 300
FAILURE = re.compile(r" fail: |DrillFailed: |also: |_test\.go:\d+: |drill\.go:\d+: ")
# A stalled worker would otherwise take 35 s of each run.
PYTHON_IDLE = {"wait_consumed()": "wait_consumed(idle=6)"}
GO_IDLE = {"WaitConsumed()": "WaitConsumed(lifeboat.WaitConsumedOptions{Idle: 6e9})"}


@dataclass(frozen=True)
class Case:
    language: str
    fault: str
    mistake: Mistake | None = None

    @property
    def name(self) -> str:
        return self.mistake.name if self.mistake else self.fault

    def is_expected(self, run: subprocess.CompletedProcess[str]) -> bool:
        if self.mistake is None:
            return run.returncode == 0 and "no tests to run" not in run.stdout
        lines = run.stdout.splitlines()
        failures = [line for line in lines if FAILURE.search(line)]
        is_named = any(self.mistake.cause in line for line in failures)
        return run.returncode == 1 and is_named


def replace(path: Path, replacements: dict[str, str]) -> None:
    text = path.read_text()
    for old, new in replacements.items():
        assert text.count(old) == 1, f"{path.name} needs {old!r} once"
        text = text.replace(old, new)
    path.write_text(text)


def prepare_python(case: Case, directory: Path) -> list[str]:
    if case.mistake:
        replace(directory / "shop.py", case.mistake.python)
        replace(directory / "test_shop.py", PYTHON_IDLE)
    test = f"test_shop.py::test_each_order_is_billed_once[{case.fault}]"
    return [
        sys.executable,
        "-m",
        "pytest",
        "--asyncio-mode=auto",
        "--show-capture=stderr",
        test,
    ]


def prepare_go(case: Case, directory: Path) -> list[str]:
    if case.mistake:
        replace(directory / "shop.go", case.mistake.go)
        replace(directory / "shop_test.go", GO_IDLE)
    shutil.copytree(ROOT / "clients/go", directory / "go/src/lifeboat")
    variables = {"GO111MODULE": "off", "GOPATH": f"{directory}/go:/usr/share/gocode"}
    subprocess.run(
        [find_go(), "test", "-c", "-o", "shop.test"],
        cwd=directory,
        env={**os.environ, **variables},
        check=True,
    )
    return ["./shop.test", "-test.run", f"/^{case.fault}$"]


PREPARATIONS = {"python": prepare_python, "go": prepare_go}


def run_case(case: Case, rounds: int) -> bool:
    expected = 0
    with tempfile.TemporaryDirectory() as scratch:
        directory = Path(scratch, "shop")
        shutil.copytree(ROOT / "examples/billing" / case.language, directory)
        command = PREPARATIONS[case.language](case, directory)
        for _ in range(rounds):
            run = subprocess.run(
                command,
                cwd=directory,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=RUN_SECONDS,
                check=False,
            )
            if case.is_expected(run):
                expected += 1
            else:
                print(f"== {case.name}\n{run.stdout}", file=sys.stderr)
    print(f"{case.name}: {expected} of {rounds} as expected", flush=True)
    return expected == rounds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=PREPARATIONS)
    parser.add_argument("service", choices=["correct", "mistaken"])
    parser.add_argument("--only", nargs="+", help="names of faults or of mistakes")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=2)
    arguments = parser.parse_args()
    os.environ["LIFEBOAT"] = str(find_lifeboat())
    if arguments.service == "correct":
        cases = [Case(arguments.language, fault) for fault in FAULTS]
    else:
        cases = [
            Case(arguments.language, mistake.fault, mistake) for mistake in MISTAKES
        ]
    if arguments.only:
        by_name = {case.name: case for case in cases}
        cases = [by_name[name] for name in arguments.only]
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(lambda case: run_case(case, arguments.rounds), cases))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
