"""Measures what the subscription of a continuous backup costs, on Linux.

A client sends `STREAM.INFO` at a fixed rate. The backup runs with and without the permission
to subscribe, in turns: `python -m lifeboat_tests.speed.recorded_requests`.
"""

import asyncio
import os
import statistics
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.commands.triage.accidents import BY_SHOP, Writer
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.restricted import RestrictedServers

RATE = 5000
BATCH = 50
SECONDS = 20
ROUNDS = 3


@dataclass
class Cost:
    rate: float
    server_cores: float
    backup_cores: float
    backup_mib: float


def cpu_seconds(process: int) -> float:
    fields = Path(f"/proc/{process}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_mib(process: int) -> float:
    status = Path(f"/proc/{process}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024


async def send_requests(shop: Plain) -> float:
    """Returns the seconds that it took. Nobody reads the responses."""
    began = time.monotonic()
    for sent in range(0, RATE * SECONDS, BATCH):
        await asyncio.sleep(began + sent / RATE - time.monotonic())
        for _ in range(BATCH):
            await shop.client.publish("$JS.API.STREAM.INFO.ORDERS", reply="unread")
        if sent == RATE * SECONDS // 2:
            await shop.api("STREAM.PURGE.ORDERS")
    await shop.api("STREAM.INFO.ORDERS")
    return time.monotonic() - began


async def measure(path: Path, listens: bool) -> Cost:
    async with RestrictedServers(path) as servers:
        await servers.start()
        await servers.permit({"subscribe": ">" if listens else "_INBOX.>"})
        shop = await servers.login(ACCOUNT)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 10)
        writer = await Writer(servers).start("--context ops")
        node = servers.processes["n1"].child
        assert node
        processes = (node.pid, writer.process.pid)
        before = [cpu_seconds(process) for process in processes]
        seconds = await send_requests(shop)
        server, backup = (cpu_seconds(p) - b for p, b in zip(processes, before))
        memory = peak_mib(writer.process.pid)
        assert (BY_SHOP in await writer.stop()) == listens
        return Cost(
            RATE * SECONDS / seconds, server / seconds, backup / seconds, memory
        )


async def main() -> None:
    costs: dict[bool, list[Cost]] = {False: [], True: []}
    for _ in range(ROUNDS):
        for listens, runs in costs.items():
            with tempfile.TemporaryDirectory() as directory:
                runs.append(await measure(Path(directory), listens))
    for listens, runs in costs.items():
        medians = {
            name: round(statistics.median(vars(run)[name] for run in runs), 2)
            for name in vars(runs[0])
        }
        print("with" if listens else "without", "the subscription:", medians)


if __name__ == "__main__":
    asyncio.run(main())
