"""Compares `backup system` with a `backup account` for each account, in one run.

`python -m lifeboat_tests.speed.system_backup ACCOUNTS [PAIRS]`. Each account has ten
streams, each with a consumer and 100 messages of 1 KiB, on one server with an operator.
It needs GNU time.
"""

import asyncio
import os
import shutil
import sys
import tempfile
from pathlib import Path

from lifeboat_tests.support.servers import Servers


async def measure(servers: Servers, command: str) -> tuple[float, float]:
    """Returns the seconds, and the MiB of the largest process."""
    process = await servers.spawn(f"time -f '%e %M' -o usage sh -ec '{command}'")
    stdout, stderr = await process.communicate()
    assert process.returncode == 0, (stdout[-2000:], stderr[-2000:])
    seconds, kibibytes = (servers.directory / "usage").read_text().split()
    return float(seconds), int(kibibytes) / 1024


async def main(path: Path, accounts: int, pairs: int = 3) -> None:
    names = [f"a{number}" for number in range(accounts)]
    async with Servers(path, has_operator=True, accounts=names) as servers:
        await servers.start()
        for name in names:
            account = await servers.login(name)
            for stream in (f"S{number}" for number in range(10)):
                await account.create(stream)
                await account.add_consumer(stream, "worker")
                for _ in range(99):
                    await account.client.publish(f"{stream}.x", os.urandom(1024))
                await account.client.request(f"{stream}.x", os.urandom(1024), 60)
            await account.client.close()
        each = "lifeboat backup account out/$name --context $name"
        separate = f"for name in {' '.join(names)}; do {each}; done"
        together = "lifeboat backup system out/all --sys-context sys --creds-dir creds"
        for _ in range(pairs):
            shutil.rmtree(path / "out", ignore_errors=True)
            seconds, memory = await measure(servers, together)
            baseline, _ = await measure(servers, separate)
            print(
                f"system {seconds} s, {memory:.0f} MiB; separate {baseline} s;"
                f" ratio {seconds / baseline:.2f}"
            )
        for command in ("triage", "audit"):
            line = f"lifeboat {command} --sys-context sys --backups out/all"
            seconds, memory = await measure(servers, line)
            print(f"{command} {seconds} s, {memory:.0f} MiB")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(main(Path(directory), *map(int, sys.argv[1:])))
