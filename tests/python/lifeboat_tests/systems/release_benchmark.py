"""Compares backups and restores with a client that only moves the chunks.

The programs take turns, and each figure is a median. The variable LIFEBOAT names the
binary under test, which should be a release build. It needs GNU time.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import shlex
import shutil
import statistics
import sys
import tempfile
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.systems.plain import Plain
from lifeboat_tests.systems.servers import Servers

ACCOUNT = "shop"
SUBJECTS = 100
BACKUP = "backup"


@dataclass(frozen=True)
class Workload:
    streams: int
    messages: int
    message_bytes: int
    # The rest of each message can be compressed.
    random_bytes: int


WORKLOADS = {
    "large": Workload(1, 500_000, message_bytes=1024, random_bytes=1024),
    "compressible": Workload(1, 500_000, message_bytes=1024, random_bytes=256),
    "tiny": Workload(1, 2_000_000, message_bytes=32, random_bytes=8),
    "small": Workload(200, 100, message_bytes=1024, random_bytes=512),
}


@dataclass(frozen=True)
class Contender:
    label: str
    program: str
    location: str = BACKUP


BASELINE = Contender(
    "baseline", f"{shlex.quote(sys.executable)} -m lifeboat_tests.systems.chunk_mover"
)


def contenders_of(label: str, binary: Path) -> list[Contender]:
    program = shlex.quote(str(binary.resolve()))
    return [
        Contender(f"{label}, directory", program),
        Contender(f"{label}, repository", program, f"--repo {BACKUP}"),
    ]


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float
    peak_mib: float


def median(costs: list[Cost]) -> Cost:
    return Cost(
        statistics.median(cost.seconds for cost in costs),
        statistics.median(cost.cpu_seconds for cost in costs),
        statistics.median(cost.peak_mib for cost in costs),
    )


async def fill(account: Plain, workload: Workload) -> None:
    for stream in (f"S{number}" for number in range(workload.streams)):
        await account.create(stream)
        for number in range(workload.messages):
            subject = f"{stream}.{number % SUBJECTS}"
            payload = os.urandom(workload.random_bytes).ljust(workload.message_bytes)
            # Servers drop messages that arrive faster than they can store them.
            if number % SUBJECTS == SUBJECTS - 1:
                await account.client.request(subject, payload, 60)
            else:
                await account.client.publish(subject, payload)


async def measure(servers: Servers, contender: Contender, command: str) -> Cost:
    arguments = f"{command} account {contender.location} --context {ACCOUNT}"
    # Otherwise its first sync would wait for what earlier steps have written.
    os.sync()
    timed = f"time -f '%e %U %S %M' -o cost {contender.program} {arguments}"
    (await servers.run(timed)).expect(0)
    figures = (servers.directory / "cost").read_text().split()
    seconds, user_seconds, system_seconds, peak_kib = map(float, figures)
    return Cost(seconds, user_seconds + system_seconds, peak_kib / 1024)


def report(work: str, costs: dict[Contender, list[Cost]]) -> None:
    baseline = median(costs[BASELINE])
    for contender, rounds in costs.items():
        cost = median(rounds)
        print(
            f"{work:21} {contender.label:19} {cost.seconds:6.2f} s"
            f"  ratio {cost.seconds / baseline.seconds:.2f}"
            f"  CPU {cost.cpu_seconds:5.2f} s  {cost.peak_mib:3.0f} MiB",
            flush=True,
        )


async def run(name: str, turns: list[Contender], directory: Path) -> None:
    """In each turn, a contender restores its own backup."""
    backups = defaultdict(list)
    restores = defaultdict(list)
    async with Servers(directory, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        account = await servers.login(ACCOUNT)
        await fill(account, WORKLOADS[name])
        for contender in turns:
            backups[contender].append(await measure(servers, contender, "backup"))
            for stream in await account.streams():
                await account.api(f"STREAM.DELETE.{stream}")
            restores[contender].append(await measure(servers, contender, "restore"))
            shutil.rmtree(directory / BACKUP)
    report(f"{name}, backup", backups)
    report(f"{name}, restore", restores)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path, nargs="?", help="a second binary")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=WORKLOADS)
    arguments = parser.parse_args()
    contenders = [BASELINE, *contenders_of("tested", Path(find_lifeboat()))]
    if arguments.other:
        contenders += contenders_of("other", arguments.other)
    for name in [arguments.only] if arguments.only else WORKLOADS:
        with tempfile.TemporaryDirectory() as scratch:
            asyncio.run(run(name, contenders * arguments.rounds, Path(scratch)))


if __name__ == "__main__":
    main()
