"""Generates the life of a system, and checks repositories, audits and salvages.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import argparse
import json
import random
import shutil
import subprocess
import sys
import tempfile
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lifeboat_tests.generated.events import DISASTERS, Events
from lifeboat_tests.generated.properties import Properties, Violation
from lifeboat_tests.generated.system import System
from lifeboat_tests.server import find_server

WEIGHTS = {"publish": 8, "consume": 4, "edit": 1, "create": 1, "back_up": 2}
WEIGHTS |= {"copy_disk": 2, "add_point": 4, "prune": 1}
EVENTS = 30
CHECKS = ["check_all_points", "prune", "check_point", "check_point", "check_audit"]
CHECKS += ["check_salvage"] * 4
# Preloaded, it sets the clock of a program 400 days back.
CLOCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
int clock_gettime(clockid_t id, struct timespec *now) {
    int (*next)(clockid_t, struct timespec *) = dlsym(RTLD_NEXT, "clock_gettime");
    int status = next(id, now);
    now->tv_sec -= id == CLOCK_REALTIME ? 400 * 24 * 3600 : 0;
    return status;
}
"""


def draw_events(rng: random.Random) -> list[str]:
    """Half of the disasters are left out, so that the others meet more often."""
    weights = WEIGHTS | {name: rng.randrange(2) for name in DISASTERS}
    names = rng.choices(list(weights), list(weights.values()), k=EVENTS)
    return [
        "begin",
        "add_point",
        *names,
        "add_point",
        "copy_disk",
        *CHECKS,
        "check_owner",
    ]


def run_case(name: str, directory: Path, clock: str) -> tuple[set[str], int]:
    """Returns the violated properties, and the number of compared streams."""
    rng = random.Random(name)
    directory.mkdir()
    system = System(directory)
    events = Events(system, rng)
    properties, violations = Properties(events, clock), []
    try:
        system.start()
        for event in draw_events(rng):
            events.log.append(event)
            events.has_disaster |= event in DISASTERS
            try:
                getattr(events if hasattr(events, event) else properties, event)()
            except Violation as violation:
                violations.append(str(violation))
                events.log[-1] += " <- violation"
    except Exception:  # noqa: BLE001
        violations.append(f"error: {traceback.format_exc()}")
    finally:
        system.close()
    if violations:
        lines = [f"case {name}: {text}" for text in violations]
        print("\n".join(lines + [f"  {line}" for line in events.log]), flush=True)
    else:
        shutil.rmtree(directory)
    return {text.partition(":")[0] for text in violations}, properties.compared


def build_clock(directory: Path) -> str:
    """Returns the library with the wrong clock."""
    clock = str(directory / "clock.so") if sys.platform == "linux" else ""
    if clock:
        command = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", clock, "-ldl"]
        subprocess.run(command, input=CLOCK, text=True, check=True)
    return clock


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cases", type=int, default=20)
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--only", type=int, nargs="+", help="the cases to replay")
    parser.add_argument("--out", type=Path, help="keeps the files of failed cases")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        out = (arguments.out or Path(scratch)).resolve()
        out.mkdir(parents=True, exist_ok=True)
        # Otherwise each job would download the server.
        find_server()
        clock = build_clock(Path(scratch))
        numbers = arguments.only or range(1, arguments.cases + 1)
        names = [f"{arguments.seed}-{number}" for number in numbers]
        with ThreadPoolExecutor(arguments.jobs) as pool:
            results = list(pool.map(lambda n: run_case(n, out / n, clock), names))
    violated = Counter(name for names, _ in results for name in names)
    failed = sum(bool(names) for names, _ in results)
    compared = sum(count for _, count in results)
    print(f"violated: {json.dumps(violated)}; {compared} restored streams compared")
    print(f"{len(results) - failed} passed, {failed} failed")
    # Commands that refuse everything would violate no other property.
    return int(failed > 0 or compared < 4 * len(results))


if __name__ == "__main__":
    sys.exit(main())
