"""Causes disasters on real servers, follows the plans of `triage`, and checks the result.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import statistics
import sys
import tempfile
import traceback
from pathlib import Path

from nats.errors import Error

from lifeboat_tests.disasters.draw import Disaster
from lifeboat_tests.disasters.operator import Operator
from lifeboat_tests.disasters.oracle import check_recovery, find_remains
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.server import VERSION


async def survive(path: Path, disaster: Disaster, version: str = VERSION) -> Operator:
    async with Site(path, disaster, version) as site:
        await site.prepare()
        await site.strike()
        remains = await find_remains(site)
        operator = Operator(site)
        await operator.recover()
        await check_recovery(site, remains)
        return operator


async def run_case(disaster: Disaster, jobs: asyncio.Semaphore) -> int | None:
    """Returns the number of steps and triages. A failure keeps its directory."""
    async with jobs:
        path = Path(tempfile.mkdtemp(prefix="disaster-"))
        try:
            operator = await survive(path, disaster)
        except (AssertionError, Error, OSError, RuntimeError) as error:
            (path / "failure.txt").write_text(traceback.format_exc())
            print(f"FAIL {disaster}: see {path}: {error!r:.300}", flush=True)
            return None
    shutil.rmtree(path)
    actions = " ".join(operator.actions)
    print(f"pass {disaster}: {operator.triages} triages; {actions}", flush=True)
    return operator.triages + len(operator.actions)


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("disasters", nargs="*", type=Disaster.parse, help="such as working,lost,empty")
    add("--seed", type=int, default=1, help="seed of the cases [default: 1]")
    add("--cases", type=int, default=60, help="number of cases [default: 60]")
    add("--jobs", type=int, default=6, help="parallel cases [default: 6]")
    options = parser.parse_args()
    drawn = [Disaster.draw(options.seed, number) for number in range(options.cases)]
    disasters, jobs = options.disasters or drawn, asyncio.Semaphore(options.jobs)
    results = await asyncio.gather(*(run_case(case, jobs) for case in disasters))
    commands = [count for count in results if count is not None]
    print(f"{len(commands)} of {len(results)} recovered on {VERSION}")
    if commands:
        print(f"commands: median {statistics.median(commands)}, most {max(commands)}")
    return 0 if commands and len(commands) == len(results) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
