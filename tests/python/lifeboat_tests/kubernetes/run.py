"""Starts a Kubernetes, runs the cases on it, and removes it.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server. With the
directory of the official chart in NATS_CHART, its cases run too.
"""

import argparse
import os
import shutil
import signal
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lifeboat_tests.kubernetes import (
    cluster,
    drills,
    examples,
    guards,
    official,
    production,
)
from lifeboat_tests.kubernetes.case import Case, until
from lifeboat_tests.paths import find_lifeboat


def run_case(test: Callable[[Case], None], case: Case, out: Path | None) -> bool:
    began, error = time.monotonic(), ""
    try:
        test(case)
    except Exception:  # noqa: BLE001
        error = traceback.format_exc()
        if out:
            shutil.copytree(case.directory, out / case.directory.name)
    seconds, result = time.monotonic() - began, "FAIL" if error else "pass"
    print(f"{result} {seconds:4.0f} s  {test.__name__}\n{error}", end="", flush=True)
    return not error


def check_nothing_is_left(case: Case) -> None:
    until(lambda: "lifeboat-" not in case.output("kubectl get namespaces"), 180)
    assert not case.output("find /tmp -maxdepth 1 -name 'lifeboat-c*'")
    assert "port-forward" not in case.run("cat /proc/[0-9]*/cmdline").stdout


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="a part of the names of the cases")
    parser.add_argument("--repeat", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=3)
    parser.add_argument("--helm", default="4.2.0", help="the version of Helm")
    parser.add_argument("--out", type=Path, help="keeps the files of failed cases")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    tests = [*drills.CASES, *guards.CASES, *production.CASES, *examples.CASES]
    tests += official.CASES if "NATS_CHART" in os.environ else []
    tests = [one for one in tests if arguments.only in one.__name__] * arguments.repeat
    if not tests:
        sys.exit(f"error: no case has {arguments.only!r} in its name; change --only")
    lifeboat = find_lifeboat()
    version = os.environ.get("LIFEBOAT_SERVER_VERSION", "2.14.6")
    server = Path(cluster.call(lifeboat, "servers", "fetch", version).strip())
    pool = ThreadPoolExecutor(arguments.jobs)
    with cluster.start(Path(lifeboat).resolve(), server, arguments.helm) as started:
        print(started.output("kubectl version; helm version --short"), flush=True)
        cases = [Case(started, f"{n}-{one.__name__}") for n, one in enumerate(tests)]
        outs = [arguments.out] * len(tests)
        results = list(pool.map(run_case, tests, cases, outs))
        results.append(run_case(check_nothing_is_left, Case(started, "end"), None))
    print(f"{sum(results)} passed, {len(results) - sum(results)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
