"""Measures what the tally adds to the recovery of a lost stream of 1 GiB.

The variable LIFEBOAT names the binary under test, which should be a release build.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import tempfile
import time
from pathlib import Path

from lifeboat_tests.systems.release_benchmark import ACCOUNT, Workload, fill
from lifeboat_tests.systems.servers import Servers

WORKLOAD = Workload(1, 1 << 20, message_bytes=1024, random_bytes=1024)
ROUNDS = 3


async def recover(servers: Servers) -> float:
    """Returns the time of the tally, relative to that of the recovery before it."""
    os.sync()
    began, counting_began = time.monotonic(), None
    apply = f"lifeboat triage --apply --backups b {servers.logins()} 2>&1"
    process, output = await servers.spawn(apply), b""
    assert process.stdout
    async for line in process.stdout:
        output += line
        if line.startswith(b"counting"):
            counting_began = time.monotonic()
    assert await process.wait() == 0 and counting_began, output.decode()
    assert f" {WORKLOAD.messages} ".encode() in output, output.decode()

    recovery, tally = counting_began - began, time.monotonic() - counting_began
    print(f"recovery {recovery:.1f} s, tally {tally:.1f} s", flush=True)
    return tally / recovery


async def main(directory: Path) -> None:
    async with Servers(directory, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        account = await servers.login(ACCOUNT)
        await fill(account, WORKLOAD)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        ratios = []
        for _ in range(ROUNDS):
            await account.api("STREAM.DELETE.S0")
            ratios.append(await recover(servers))
        print(f"the tally adds {statistics.median(ratios):.0%}")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        asyncio.run(main(Path(temporary)))
