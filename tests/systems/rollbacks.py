"""Cases of streams that have gone back, and whose new messages hide that."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from pathlib import Path

from advice import TRIAGE, cases_of
from copies import ACCOUNTS, COPIES, begin, publish
from fixtures import follow_triage
from plain import until
from servers import Servers, upstream

LOGINS = f"{TRIAGE} --context shop --context billing --time-limit 2m"


async def put(servers: Servers, keys: str) -> None:
    shop = await servers.login("shop")
    for key in keys.split():
        await shop.request(f"KEYS.{key}")


async def roll_back(servers: Servers, lost: Callable[[], Awaitable[None]]) -> None:
    """Takes the disk of shop back to the time before `lost` ran."""
    disk, snapshot = (
        servers.directory / "n1/jetstream/shop",
        servers.directory / "snapshot",
    )
    servers.stop()
    shutil.copytree(disk, snapshot)
    await servers.start()
    await lost()
    servers.stop()
    shutil.rmtree(disk)
    shutil.copytree(snapshot, disk)
    await servers.start()


async def bucket_with_an_old_value_is_found(path: Path) -> None:
    async def update_and_save() -> None:
        await put(servers, "cold hot hot")
        for target in ("b/1", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")
        await put(servers, "hot")
        (await servers.run(f"{LOGINS} --backups b")).expect(0)

    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        await (await servers.login("shop")).create("KEYS", max_msgs_per_subject=1)
        await put(servers, "first cold last hot")
        await roll_back(servers, update_and_save)
        await put(servers, "hot " * 6)
        for source in ("--backups b", "--repo r"):
            (await servers.run(f"{LOGINS} {source}")).expect(11, "as after a rollback")
        audit = await servers.run("lifeboat audit --context shop --backups b")
        assert "as after a rollback" in audit.stdout, audit.stdout
        # The next backups do not hide it.
        for target in ("b/2", "--repo r"):
            await servers.run(f"lifeboat backup system {target} {servers.logins()}")
        for source in ("--backups b", "--repo r"):
            result = (await servers.run(f"{LOGINS} {source}")).json
            assert cases_of(result)["shop/KEYS"] != "healthy", (source, result)


async def bucket_with_a_history_is_not_checked(path: Path) -> None:
    async def update_and_save() -> None:
        await put(servers, "cold hot")
        await servers.expect(0, f"backup system b {servers.logins()}")
        assert "rolled back" not in (await servers.run(triage)).expect(0).stdout

    triage = f"{LOGINS} --backups b"
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("KEYS", max_msgs_per_subject=3, allow_rollup_hdrs=True)
        await put(servers, "cold hot hot hot hot")
        await roll_back(servers, update_and_save)
        await put(servers, "hot " * 6)
        unchecked = str((await servers.run(triage)).json["unchecked"])
        assert "were rolled back" in unchecked and "KEYS" in unchecked, unchecked


async def overtaken_mirror_of_a_bucket_is_found(path: Path) -> None:
    async def wait_for_mirror(last: int) -> None:
        async def probe() -> None:
            info = await (await servers.login("billing")).api("STREAM.INFO.COPY")
            assert info["state"]["last_seq"] == last, info

        await until(probe)

    async def update() -> None:
        await put(servers, "a a a a b")
        await wait_for_mirror(7)
        await asyncio.sleep(0.2)

    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        await (await servers.login("shop")).create("KEYS", max_msgs_per_subject=1)
        mirror = upstream("billing", "shop", "KEYS")
        billing = await servers.login("billing")
        await billing.create("COPY", mirror=mirror, max_msgs_per_subject=1)
        await put(servers, "x y")
        await wait_for_mirror(2)
        unchecked = str((await servers.run(LOGINS)).expect(0).json["unchecked"])
        assert "billing/COPY" in unchecked, unchecked
        await roll_back(servers, update)
        # No sequence from 3 to 7 has a message in both.
        await put(servers, "c c c d d d")
        await wait_for_mirror(8)
        (await servers.run(LOGINS)).expect(11, "is not that of shop/KEYS")


async def copies_wait_for_an_upstream_that_is_refused(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.12.8") as servers:
        shop, _ = await begin(servers)
        saved = await shop.read("ORDERS")
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        await (await servers.login("shop")).create("ORDERS")
        await publish(servers, 3, ())
        resume = f"restore system b {servers.logins()} --resume"
        await servers.expect(15, resume, "would be ahead of its upstream")
        await follow_triage(servers, "--backups b")
        await publish(servers, 2)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        published = await shop.read("ORDERS")
        assert published[:20] == saved
        for name in COPIES:
            assert await billing.read(name) == published, name
