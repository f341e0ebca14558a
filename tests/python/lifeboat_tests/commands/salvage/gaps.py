"""A salvage reports what it can't vouch for, and so does each command that reads its result."""

import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    shop_servers,
    start,
)
from lifeboat_tests.commands.config.positions import publish_heartbeats
from lifeboat_tests.commands.marks import linux_only, slow
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.servers import Servers


async def crash_after_a_purge(servers: Servers) -> None:
    """PURGED keeps 2 of its 10 messages, and PLAIN all of them."""
    shop = await start(servers)
    for stream in ("PURGED", "PLAIN"):
        await shop.create(stream)
        await shop.publish(stream, 10)
    await shop.api("STREAM.PURGE.PURGED", {"keep": 2})
    servers.kill()
    for index in servers.directory.glob("n1/**/index.db"):
        index.unlink()


async def crashed_disk_is_unchecked_only_with_a_gap(path: Path) -> None:
    async with shop_servers(path, "2.15.1") as servers:
        await crash_after_a_purge(servers)
        await servers.expect(0, "salvage n1 --include PLAIN --dry-run")
        await servers.expect(11, "salvage n1 --out saved", "[outdated-index]")
        await servers.expect(0, "verify saved/shop", "had purged")
        await servers.expect(0, "salvage n1 --dry-run --allow outdated-index")


@slow
async def purge_that_left_no_trace_is_unchecked(path: Path) -> None:
    async with shop_servers(path, "2.10.26") as servers:
        await crash_after_a_purge(servers)
        result = await servers.expect(
            11, "salvage n1 --include PURGED --dry-run --json"
        )
        assert result.json["streams"][0]["messages"] == 10, result


@linux_only
async def disk_of_a_running_server_is_unchecked(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        await publish_heartbeats(await start(servers))
        await servers.expect(11, "salvage n1 --dry-run", "[disk-in-use]")


async def incomplete_backup_is_a_finding_of_each_command(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 10)
        servers.stop()
        block = next(path.glob("n1/**/ORDERS/msgs/1.blk"))
        lost = payloads[4].encode()
        block.write_bytes(block.read_bytes().replace(lost, lost.upper()))
        await servers.expect(12, "salvage n1 --out saved", "[not-salvaged]")

        (path / "data").mkdir()
        for command in (
            "verify saved/shop",
            "verify saved/shop/ORDERS",
            "info saved/shop",
            "info saved/shop/ORDERS",
            "cat saved/shop/ORDERS",
            "convert saved/shop out --to message",
            "convert saved/shop/ORDERS out --to message",
            "extract saved/shop/ORDERS data --stopped",
        ):
            for code, option in ((12, ""), (0, "--allow incomplete-backup:ORDERS")):
                shutil.rmtree(path / "out", ignore_errors=True)
                shutil.rmtree(path / "data/jetstream", ignore_errors=True)
                await servers.expect(code, f"{command} {option}", "[incomplete-backup]")
