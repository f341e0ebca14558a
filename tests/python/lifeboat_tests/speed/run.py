"""Times the commands on a small and a large input, on loopback and at 20 ms.

It prints one table in Markdown. A ratio compares with a plain client in the same run.
The variable LIFEBOAT names the binary, which should be a release build. It needs GNU time.
"""

import argparse
import asyncio
import os
import shlex
import shutil
import statistics
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.speed.accounts import SIZES, Size
from lifeboat_tests.speed.jobs import SAVE_CHUNKS, WORKLOADS, Job, Workload
from lifeboat_tests.support.link import add_context
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

ROUND_TRIP_SECONDS = 0.02
NEAR, DISTANT = "", "distant-"
COLUMNS = ["input", "command", "loopback", "ratio", "20 ms", "ratio", "MiB"]


@dataclass(frozen=True)
class Cost:
    seconds: float
    peak_mib: float


@dataclass
class Bench:
    servers: Servers
    account: Plain
    rounds: int

    async def add_link(self) -> None:
        port = self.servers.processes["n1"].port
        program = f"{shlex.quote(sys.executable)} -m lifeboat_tests.support.link"
        link = await self.servers.spawn(f"{program} {port} {ROUND_TRIP_SECONDS}")
        assert link.stdout
        port = int(await link.stdout.readline())
        for account in ("shop", "sys"):
            add_context(self.servers, f"{DISTANT}{account}", account, port)

    async def run(self, command: str, place: str = NEAR) -> Cost:
        command = command.replace("LOGIN", f"--context {place}shop")
        command = command.replace("SYSTEM", f"--sys-context {place}sys")
        # Otherwise its first sync would wait for what earlier steps have written.
        os.sync()
        timed = f"time -f '%e %M' -o cost {command} >/dev/null"
        (await self.servers.run(timed)).expect(0)
        seconds, peak_kib = (self.servers.directory / "cost").read_text().split()
        return Cost(float(seconds), int(peak_kib) / 1024)

    async def prepare(self) -> None:
        await self.run(SAVE_CHUNKS.replace(" out ", " chunks "))
        await self.run("lifeboat backup account b LOGIN")
        await self.run("lifeboat backup account --repo repo LOGIN")
        await self.run("lifeboat config save files LOGIN")

    async def measure(self, job: Job, command: str, place: str) -> Cost:
        costs, output = [], self.servers.directory / "out"
        for _ in range(self.rounds):
            await job.damage(self.account)
            output.mkdir()
            costs.append(await self.run(command, place))
            shutil.rmtree(output)
        seconds = statistics.median(cost.seconds for cost in costs)
        return Cost(seconds, max(cost.peak_mib for cost in costs))

    async def cells(self, job: Job) -> list[str]:
        cells, peak_mib = [], 0.0
        for place in (NEAR, DISTANT):
            if place == DISTANT and not job.is_online:
                cells += ["", ""]
                continue
            plain = (
                await self.measure(job, job.baseline, place) if job.baseline else None
            )
            cost = await self.measure(job, f"lifeboat {job.arguments}", place)
            ratio = f"{cost.seconds / plain.seconds:.2f}" if plain else ""
            cells += [f"{cost.seconds:.2f} s", ratio]
            peak_mib = max(peak_mib, cost.peak_mib)
        return [*cells, f"{peak_mib:.0f}"]


def print_row(cells: list[str]) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


async def run(workload: Workload, size: Size, rounds: int, directory: Path) -> None:
    async with Servers(directory, accounts=("shop",)) as servers:
        await servers.start()
        bench = Bench(servers, await servers.login("shop"), rounds)
        await bench.add_link()
        await workload.fill(bench.account, size)
        await bench.prepare()
        for job in workload.jobs:
            label = f"{getattr(size, workload.name):,} {workload.name}"
            command = job.arguments.replace(" LOGIN", "").replace(" SYSTEM", "")
            print_row([label, f"`{command}`", *await bench.cells(job)])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=1, help="times are medians")
    parser.add_argument("--size", choices=[size.name for size in SIZES])
    parser.add_argument("--input", choices=[workload.name for workload in WORKLOADS])
    arguments = parser.parse_args()
    workloads = [one for one in WORKLOADS if arguments.input in (None, one.name)]
    sizes = [size for size in SIZES if arguments.size in (None, size.name)]
    print_row(COLUMNS)
    print_row(["---"] * len(COLUMNS))
    for workload in workloads:
        for size in sizes:
            with tempfile.TemporaryDirectory() as scratch:
                asyncio.run(run(workload, size, arguments.rounds, Path(scratch)))


if __name__ == "__main__":
    main()
