"""Drills generated recoveries, and compares each result with the known truth.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.generated import go_app
from lifeboat_tests.generated.case import draw_case, uses_go, write_case
from lifeboat_tests.generated.effects import Effects
from lifeboat_tests.generated.mistakes import KINDS
from lifeboat_tests.generated.records import Records
from lifeboat_tests.paths import find_lifeboat

PASS, FAIL, INCONCLUSIVE = 0, 10, 11
TIME_LIMIT_SECONDS = 300
CAUSES = ("error", "  fail:", "  inconclusive:")
# The largest share of the cases that may have each verdict. An error means that a
# runbook did not run to its end, or that a right one did harm.
ALLOWED = {
    "ok": 1,
    "false pass": 0,
    "false alarm": 0,
    "inconclusive": 0.02,
    "no effect": 0.2,
    "error": 0,
}


@dataclass
class Outcome:
    number: int
    kind: str
    verdict: str
    report: str


def decide(is_right: bool, code: int, has_effect: bool) -> str:
    if is_right and has_effect:
        return "error"
    if code == INCONCLUSIVE:
        return "inconclusive"
    if is_right:
        return "ok" if code == PASS else "false alarm"
    if not has_effect:
        return "no effect"
    return "ok" if code == FAIL else "false pass"


def drill(lifeboat: str, directory: Path, seed: int) -> int:
    command = [lifeboat, "drill", "run", "scenario.toml", "--seed", str(seed)]
    command += ["--artifacts", "artifacts", "--no-progress"]
    if version := os.environ.get("LIFEBOAT_SERVER_VERSION"):
        command += ["--server-version", version]
    with (directory / "output.txt").open("w") as output:
        process = subprocess.Popen(command, cwd=directory, stdout=output, stderr=output)
        # After SIGTERM, Lifeboat stops its servers.
        for seconds, end in (TIME_LIMIT_SECONDS, process.terminate), (30, process.kill):
            try:
                return process.wait(seconds)
            except subprocess.TimeoutExpired:
                end()
        return process.wait()


def findings(directory: Path) -> list[str]:
    """Returns the kinds of the findings that did not pass."""
    paths = directory.glob("artifacts/*/result.json")
    found = [f for p in paths for f in json.loads(p.read_text())["report"]["findings"]]
    return sorted({each["kind"] for each in found if each["result"] != "pass"})


def run_case(lifeboat: str, seed: int, number: int, out: Path) -> Outcome:
    case, directory = draw_case(seed, number), out / f"{seed}-{number}"
    # The application appends to its log, so the files of an earlier run must go.
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    write_case(case, directory)
    began = time.monotonic()
    code = drill(lifeboat, directory, number)
    seconds, kind = time.monotonic() - began, case.runbook.kind
    records = Records(directory)
    effects = Effects(case, records).find() if records.is_complete else []
    if code == INCONCLUSIVE or (records.is_complete and code in (PASS, FAIL)):
        verdict = decide(kind == "right", code, bool(effects))
    else:
        verdict = "error"
    report = (
        f"{number:4} {verdict:12} {seconds:3.0f} s  {kind}: {case.describe()}"
        f" | {'; '.join(effects) or 'no harm'}"
        f" | exit code {code} {' '.join(findings(directory))}"
    )
    if verdict in ("false alarm", "error"):
        lines = (directory / "output.txt").read_text().splitlines()
        causes = [line.strip() for line in lines if line.startswith(CAUSES)]
        report += "".join(f"\n       {line}" for line in causes or lines[-3:])
    return Outcome(number, kind, verdict, report)


def summarize(outcomes: list[Outcome], lifeboat: str, seed: int) -> bool:
    print(f"\n{'':16}" + "".join(f"{verdict:>14}" for verdict in ALLOWED))
    for kind in ("right", *KINDS, "all"):
        counts = Counter(o.verdict for o in outcomes if kind in (o.kind, "all"))
        print(f"{kind:16}" + "".join(f"{counts[verdict]:14}" for verdict in ALLOWED))
    exceeded = [v for v, share in ALLOWED.items() if counts[v] > share * len(outcomes)]
    for verdict in exceeded:
        numbers = [str(o.number) for o in outcomes if o.verdict == verdict]
        replay = [
            f"LIFEBOAT={lifeboat}",
            sys.executable,
            "-m",
            "lifeboat_tests.generated.recoveries",
            "--seed",
            str(seed),
        ]
        print(
            f"\n{verdict}: at most {ALLOWED[verdict]:.0%} are allowed. To replay them:"
        )
        print(
            f"  {shlex.join([*replay, '--out', 'lifeboat-runs', '--only', *numbers])}"
        )
    return not exceeded


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("use a whole number from 1")
    return int(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--seed", type=int, default=1, help="seed of the cases [default: 1]")
    add("--cases", type=positive, default=14, help="number of cases [default: 14]")
    add("--only", type=int, nargs="+", metavar="N", help="run only these cases")
    add("--jobs", type=positive, default=4, help="parallel drills [default: 4]")
    add("--out", type=Path, help="keep the files of each case in OUT/SEED-N")
    options = parser.parse_args()
    lifeboat, seed = find_lifeboat(), options.seed
    numbers = sorted(set(options.only or range(options.cases)))
    print(
        f"Seed {seed}. * is created by the application, ! has the mistake.", flush=True
    )
    outcomes = []
    with tempfile.TemporaryDirectory() as temporary:
        out = options.out or Path(temporary)
        if any(map(uses_go, numbers)):
            go_app.build(out)
        with ThreadPoolExecutor(options.jobs) as pool:
            for outcome in pool.map(
                lambda n: run_case(lifeboat, seed, n, out), numbers
            ):
                print(outcome.report, flush=True)
                outcomes.append(outcome)
    return 0 if summarize(outcomes, lifeboat, seed) else 1


if __name__ == "__main__":
    sys.exit(main())
