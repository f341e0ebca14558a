"""Follows the refusals of a restore that advise other settings."""

import asyncio
import os
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    expect_messages,
    find_number,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

RESTORE = f"restore stream b {SHOP}"
LATER = "change it after the restore"
SECOND = 10**9


async def save_and_delete(servers: Servers, shop: Plain) -> None:
    shutil.rmtree(servers.directory / "b", ignore_errors=True)
    await servers.expect(0, f"backup stream ORDERS b {SHOP}")
    await shop.api("STREAM.DELETE.ORDERS")


async def lose_orders(
    servers: Servers, shop: Plain, sealed: bool = False, **config: object
) -> list[str]:
    """Only the backup `b` has ORDERS afterwards. Its worker has finished one of five messages."""
    await shop.api("STREAM.DELETE.ORDERS")
    await shop.create("ORDERS", duplicate_window=SECOND // 10, **config)
    await add_worker(shop, "ORDERS")
    payloads = await shop.publish("ORDERS", 5)
    await consume(shop, "ORDERS", 1)
    if "retention" in config:
        await expect_messages(shop, "ORDERS", payloads[1:])
    await update(shop, "ORDERS", sealed=sealed)
    await save_and_delete(servers, shop)
    return payloads


async def queue_is_restored_with_limits_retention(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        for retention in ("workqueue", "interest"):
            jobs = (await lose_orders(servers, shop, retention=retention))[1:]
            await servers.expect(0, f"{RESTORE} --set retention=limits")
            assert await consume(shop, "ORDERS", 4) == jobs
            servers.stop()
            shop = await start(servers)
            assert await shop.read("ORDERS") == jobs


async def stream_becomes_a_queue_as_advised(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await lose_orders(servers, shop, retention="workqueue")
        await servers.expect(
            15,
            f"{RESTORE} --set retention=interest",
            "use --set retention=limits",
            LATER,
        )
        await servers.expect(0, f"{RESTORE} --set retention=limits")
        await update(shop, "ORDERS", retention="interest")
        assert await consume(shop, "ORDERS", 4) == payloads[1:]
        await expect_messages(shop, "ORDERS", [])

        payloads = await lose_orders(servers, shop)
        await servers.expect(
            15,
            f"{RESTORE} --set retention=workqueue",
            "create a work queue that sources it",
        )
        await servers.expect(0, RESTORE)
        await shop.create("JOBS", retention="workqueue", sources=[{"name": "ORDERS"}])
        await expect_messages(shop, "JOBS", payloads)


async def limits_are_lowered_after_the_restore(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        for field, limit in {
            "max_msgs": 1,
            "max_msgs_per_subject": 1,
            "max_bytes": 200,
        }.items():
            payloads = await lose_orders(servers, shop, max_msgs_per_subject=10)
            await servers.expect(15, f"{RESTORE} --set {field}={limit}", LATER)
            await servers.expect(0, RESTORE)
            await update(shop, "ORDERS", **{field: limit})
            await expect_messages(shop, "ORDERS", payloads[-1:])

        await lose_orders(servers, shop, sealed=True)
        await asyncio.sleep(0.1)
        await servers.expect(
            15, f"{RESTORE} --set max_age=100ms", "use --set sealed=false", LATER
        )
        await servers.expect(0, f"{RESTORE} --set sealed=false")
        await update(shop, "ORDERS", max_age=SECOND // 10)
        await expect_messages(shop, "ORDERS", [])

        payloads = await lose_orders(servers, shop)
        await servers.expect(15, f"{RESTORE} --set first_seq=3", "purge the stream")
        await servers.expect(0, RESTORE)
        await shop.api("STREAM.PURGE.ORDERS", {"seq": 3})
        await expect_messages(shop, "ORDERS", payloads[2:])


async def harmless_settings_are_not_refused(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        for setting in ("first_seq=0", "first_seq=5", "max_msgs_per_subject=5"):
            # A restart of 2.10.26 empties any stream that still begins at its `first_seq`.
            first = 10 if "first_seq" in setting else 0
            payloads = await lose_orders(servers, shop, first_seq=first)
            await servers.expect(0, f"{RESTORE} --set {setting}")
            servers.stop()
            shop = await start(servers)
            assert await shop.read("ORDERS") == payloads, setting


async def expired_messages_return_without_max_age(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await lose_orders(servers, shop, max_age=15 * SECOND)
        await asyncio.sleep(16)
        await servers.expect(15, f"{RESTORE} --set max_age=16s", "--set max_age=0")
        await servers.expect(0, f"{RESTORE} --set max_age=0")
        assert await shop.read("ORDERS") == payloads


async def large_message_fits_as_advised(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", storage="memory")
        payloads = ["x" * 20_000]
        await shop.client.request(
            "ORDERS.x", payloads[0].encode(), 30, headers={"a": "b"}
        )
        await update(shop, "ORDERS", max_msg_size=10)
        await save_and_delete(servers, shop)
        servers.extra_config = {"max_payload": 10_000}
        await servers.rebuild()
        refused = await servers.expect(15, RESTORE, "--set storage=file")
        servers.extra_config = {"max_payload": find_number("at least ", refused)}
        size = find_number("--set max_msg_size=", refused)
        for setting in (f"max_msg_size={size}", "storage=file"):
            await servers.rebuild()
            await servers.expect(0, f"{RESTORE} --set {setting}")
            assert await (await servers.login("shop")).read("ORDERS") == payloads


async def stream_fits_a_smaller_server_as_advised(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        payloads = await lose_orders(servers, await start(servers))
        accounts = {name: servers.account_config(name) for name in servers.keys}
        accounts["shop"]["jetstream"] = {"max_bytes_required": True}
        servers.extra_config = {"accounts": accounts}
        servers.jetstream = {"max_file_store": 4 << 20}
        await servers.rebuild()
        await servers.expect(
            15,
            f"{RESTORE} --replicas 3",
            "use --replicas 1",
            "use --set max_bytes=SIZE",
        )
        restore = f"{RESTORE} --replicas 1 --set max_bytes"
        await servers.expect(
            15,
            f"{restore}=8MiB",
            "raise max_file_store",
            "use a smaller --set max_bytes",
        )
        for store, size in {4 << 20: "1MiB", 16 << 20: "8MiB"}.items():
            servers.jetstream = {"max_file_store": store}
            await servers.rebuild()
            await servers.expect(0, f"{restore}={size}")
            assert await (await servers.login("shop")).read("ORDERS") == payloads


async def stream_without_a_way_back_is_replaced_once_it_has_room(
    path: Path, version: str
) -> None:
    async with shop_servers(path, version) as servers:
        servers.jetstream = {"max_file_store": 2 << 20}
        shop = await start(servers)
        payloads = await lose_orders(servers, shop)
        await shop.create("ORDERS")
        newer = await shop.publish("ORDERS", 2)
        for _ in range(10):
            await shop.client.request("ORDERS.x", os.urandom(100_000), 30)
        await shop.create("IDLE", max_bytes=3 << 19)
        replace = f"{RESTORE} --if-exists replace --keep-old newer"
        await servers.expect(15, replace, "remove that obstacle first")
        await update(shop, "IDLE", max_bytes=-1)
        await servers.expect(0, replace)
        assert await shop.read("ORDERS") == payloads
        await servers.expect(0, "cat newer --to 2", *newer)
