"""Causes disasters on real servers, recovers with `triage --apply`, and checks the result.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import argparse
import asyncio
import shutil
import statistics
import sys
import tempfile
import traceback
from pathlib import Path

from nats.errors import Error

from lifeboat_tests.disasters.attendant import Attendant, Kill
from lifeboat_tests.disasters.draw import Disaster
from lifeboat_tests.disasters.figures import Figures
from lifeboat_tests.disasters.operator import Operator
from lifeboat_tests.disasters.oracle import Oracle, check_next_day
from lifeboat_tests.disasters.remains import Remains, find_remains, find_served
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.disasters.workload import Workload
from lifeboat_tests.server import VERSION


async def survive(path: Path, disaster: Disaster, version: str = VERSION) -> Operator:
    """Types the commands that the plans print."""
    async with Site(path, disaster, version) as site:
        operator = Operator(site)
        await rehearse(operator)
        return operator


async def survive_with_apply(
    path: Path, disaster: Disaster, kill: Kill | None = None
) -> Attendant:
    async with Site(path, disaster) as site:
        attendant = Attendant(site, kill)
        await rehearse(attendant)
        return attendant


async def rehearse(operator: Operator) -> None:
    site = operator.site
    await site.form_cluster()
    await Workload(site, await site.login("shop")).run()
    await site.strike()
    served = await find_served(site)
    remains: dict[str, Remains] = {}

    def search_sources() -> None:
        remains.update(find_remains(site, served))
        needed = {name: len(site.ledger.needed(r.ids)) for name, r in remains.items()}
        operator.log(f"the sources have {needed}")

    search_sources()
    attendant = operator if isinstance(operator, Attendant) else None
    if attendant:
        # Empty servers can overwrite a disk while the first triage is still running.
        attendant.transcript.on_first_output = search_sources
    async with site.publishers.running():
        await operator.recover()

    output = attendant.output if attendant else ""
    oracle = Oracle(site, await site.login("shop"), output)
    await oracle.read_streams()
    if attendant:
        oracle.check_figures(attendant)
    await oracle.check_streams(remains)
    try:
        await check_next_day(site)
    except AssertionError as error:
        oracle.report("the next day", str(error))
    assert not oracle.problems, "\n".join(oracle.problems)


async def run_case(
    disaster: Disaster, is_killed: bool, jobs: asyncio.Semaphore
) -> Attendant | None:
    """Only a run shows whether a case has a restore to kill."""
    if not is_killed:
        return await run_once(disaster, None, jobs)
    attendant = await run_once(disaster, Kill.IN_RESTORE, jobs)
    if attendant and not attendant.was_killed:
        return await run_once(disaster, Kill.AFTER_FIRST_ANSWER, jobs)
    return attendant


async def run_once(
    disaster: Disaster, kill: Kill | None, jobs: asyncio.Semaphore
) -> Attendant | None:
    """A failure keeps its directory."""
    async with jobs:
        path = Path(tempfile.mkdtemp(prefix="disaster-"))
        try:
            attendant = await survive_with_apply(path, disaster, kill)
        except (AssertionError, Error, OSError, RuntimeError) as error:
            (path / "failure.txt").write_text(traceback.format_exc())
            print(f"FAIL {disaster}: see {path}: {error!r:.900}", flush=True)
            return None
    shutil.rmtree(path)
    actions = " ".join(attendant.actions)
    print(f"pass {disaster}: {attendant.triages} runs; {actions}", flush=True)
    return attendant


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("disasters", nargs="*", type=Disaster.parse, help="such as working,lost,empty")
    add("--seed", type=int, default=1, help="seed of the cases [default: 1]")
    add("--cases", type=int, default=60, help="number of cases [default: 60]")
    add("--jobs", type=int, default=6, help="parallel cases [default: 6]")
    add("--kill-every", type=int, default=5, help="killed cases [default: 5]")
    options = parser.parse_args()
    drawn = [Disaster.draw(options.seed, number) for number in range(options.cases)]
    given = [disaster.with_account(options.seed) for disaster in options.disasters]
    disasters, jobs = given or drawn, asyncio.Semaphore(options.jobs)
    results = await asyncio.gather(
        *(
            run_case(disaster, number % options.kill_every == 0, jobs)
            for number, disaster in enumerate(disasters, 1)
        )
    )
    passed = [attendant for attendant in results if attendant]
    print(f"{len(passed)} of {len(results)} recovered on {VERSION}")
    if passed:
        print(f"killed: {sum(attendant.was_killed for attendant in passed)}")
        print_counts("typed commands", [attendant.commands for attendant in passed])
        print_counts("manual steps", [len(attendant.actions) for attendant in passed])
        print_rows([row for attendant in passed for row in attendant.figures])
    return 0 if passed and len(passed) == len(results) else 1


def print_rows(rows: list[Figures]) -> None:
    exact = sum(row.came_back.is_exact and row.total.is_exact for row in rows)
    print(f"rows of the tally: {len(rows)}, of which the ledger knows {exact} exactly")


def print_counts(name: str, counts: list[int]) -> None:
    print(f"{name}: median {statistics.median(counts)}, most {max(counts)}")


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
