"""Compares the time and memory of backups and restores with those of another binary.

The two binaries take turns, and each figure is a median. The variable LIFEBOAT names the
binary under test. Both should be release builds. It needs GNU time.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shlex
import shutil
import statistics
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.systems.plain import Plain
from lifeboat_tests.systems.servers import Servers

ACCOUNT = "shop"
SUBJECTS = 100
MESSAGE_BYTES = 1024
BACKUPS = {"directory": "directory", "repository": "--repo repository"}


@dataclass(frozen=True)
class Workload:
    label: str
    streams: int
    messages: int


WORKLOADS = {
    "small": Workload("200 streams of 100 messages", streams=200, messages=100),
    "large": Workload("800,000 messages", streams=1, messages=800_000),
}


@dataclass(frozen=True)
class Cost:
    seconds: float
    peak_mib: float


def median(costs: list[Cost]) -> Cost:
    seconds = statistics.median(cost.seconds for cost in costs)
    return Cost(seconds, statistics.median(cost.peak_mib for cost in costs))


async def fill(account: Plain, workload: Workload) -> None:
    """One half of each message is random."""
    for stream in (f"S{number}" for number in range(workload.streams)):
        await account.create(stream)
        for number in range(workload.messages):
            subject = f"{stream}.{number % SUBJECTS}"
            payload = os.urandom(MESSAGE_BYTES // 2).ljust(MESSAGE_BYTES, b"x")
            # Servers drop messages that arrive faster than they can store them.
            if number % SUBJECTS == SUBJECTS - 1:
                await account.client.request(subject, payload, 60)
            else:
                await account.client.publish(subject, payload)


@dataclass
class Benchmark:
    servers: Servers
    account: Plain
    # The other binary, and then the one under test.
    binaries: list[Path]
    rounds: int

    async def measure(self, binary: Path, arguments: str) -> Cost:
        command = f"{shlex.quote(str(binary))} {arguments} --context {ACCOUNT}"
        # Otherwise its first sync would wait for what earlier steps have written.
        os.sync()
        began = time.monotonic()
        (await self.servers.run(f"time -f %M -o peak {command}")).expect(0)
        seconds = time.monotonic() - began
        return Cost(seconds, int((self.servers.directory / "peak").read_text()) / 1024)

    async def back_up(self, binary: Path, kind: str) -> Cost:
        shutil.rmtree(self.servers.directory / kind, ignore_errors=True)
        return await self.measure(binary, f"backup account {BACKUPS[kind]}")

    async def restore(self, binary: Path, kind: str) -> Cost:
        for stream in await self.account.streams():
            await self.account.api(f"STREAM.DELETE.{stream}")
        return await self.measure(binary, f"restore account {BACKUPS[kind]}")

    async def compare(self, label: str, kind: str) -> None:
        """Each binary restores its own backup."""
        backups: list[list[Cost]] = [[], []]
        restores: list[list[Cost]] = [[], []]
        for _ in range(self.rounds):
            for index, binary in enumerate(self.binaries):
                backups[index].append(await self.back_up(binary, kind))
                restores[index].append(await self.restore(binary, kind))
        for step, costs in (("backup", backups), ("restore", restores)):
            other, tested = map(median, costs)
            print(
                f"{label}, {kind}, {step}: {other.seconds:.2f} s, {other.peak_mib:.0f} MiB"
                f" -> {tested.seconds:.2f} s, {tested.peak_mib:.0f} MiB;"
                f" ratio {tested.seconds / other.seconds:.2f}",
                flush=True,
            )


async def run(workload: Workload, other: Path, rounds: int, directory: Path) -> None:
    async with Servers(directory, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        account = await servers.login(ACCOUNT)
        await fill(account, workload)
        binaries = [other.resolve(), Path(find_lifeboat())]
        benchmark = Benchmark(servers, account, binaries, rounds)
        for kind in BACKUPS:
            await benchmark.compare(workload.label, kind)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path, help="the binary to compare with")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=WORKLOADS)
    arguments = parser.parse_args()
    for name in [arguments.only] if arguments.only else WORKLOADS:
        with tempfile.TemporaryDirectory() as scratch:
            workload, directory = WORKLOADS[name], Path(scratch)
            asyncio.run(run(workload, arguments.other, arguments.rounds, directory))


if __name__ == "__main__":
    main()
