"""Measures how long a publisher waits for its acknowledgements during a backup.

It publishes one message at a time to the stream that is saved. It prints one table.
"""

import asyncio
import shutil
import statistics
import tempfile
import time
from collections.abc import Awaitable
from pathlib import Path

from lifeboat_tests.speed import accounts
from lifeboat_tests.speed.run import print_row
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

VERSIONS = ["2.15.1", "2.12.8"]
MESSAGES = 1_000_000
ROUNDS = 3
REST_SECONDS = 2
PAUSE_SECONDS = 0.001


async def publish_during(account: Plain, work: Awaitable[object]) -> list[float]:
    """Returns the milliseconds that each publish has taken."""
    task, times = asyncio.ensure_future(work), []
    while not task.done():
        began = time.perf_counter()
        response = await account.client.request("S0.live", b"paid", 60)
        times.append((time.perf_counter() - began) * 1000)
        assert b'"error"' not in response.data, response.data
        await asyncio.sleep(PAUSE_SECONDS)
    await task
    return times


def describe(times: list[float]) -> list[str]:
    figures = [
        statistics.median(times),
        statistics.quantiles(times, n=100)[-1],
        max(times),
    ]
    return [f"{milliseconds:.1f} ms" for milliseconds in figures]


async def run(version: str, directory: Path) -> None:
    async with Servers(directory, accounts=("shop",), version=version) as servers:
        await servers.start()
        account = await servers.login("shop")
        await account.create("S0")
        await accounts.publish(account, "S0", MESSAGES, accounts.SUBJECTS)
        at_rest, during = [], []
        for _ in range(ROUNDS):
            at_rest += await publish_during(account, asyncio.sleep(REST_SECONDS))
            backup = servers.expect(0, "backup stream S0 out --context shop")
            during += await publish_during(account, backup)
            shutil.rmtree(directory / "out")
    print_row([version, "none", *describe(at_rest)])
    print_row([version, "running", *describe(during)])


def main() -> None:
    columns = ["server", "backup", "median", "99th percentile", "longest"]
    print_row(columns)
    print_row(["---"] * len(columns))
    for version in VERSIONS:
        with tempfile.TemporaryDirectory() as scratch:
            asyncio.run(run(version, Path(scratch)))


if __name__ == "__main__":
    main()
