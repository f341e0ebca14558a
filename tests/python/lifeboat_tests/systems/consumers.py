"""`restore consumer` brings a position back, or says why that would skip or drop messages."""

from __future__ import annotations

import asyncio
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
)
from lifeboat_tests.systems.newer import VERSIONS, stored

RESTORE = f"restore consumer b worker {SHOP}"


async def deleted_and_restarted_consumers_return_to_their_position(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            await add_worker(shop, "ORDERS", description="bills")
            payloads = await shop.publish("ORDERS", 5)
            await consume(shop, "ORDERS", 3)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            payloads += await shop.publish("ORDERS", 2)
            messages = await stored(shop, "ORDERS")
            await shop.api("CONSUMER.DELETE.ORDERS.worker")

            await servers.expect(2, f"restore consumer b wroker {SHOP}", "worker")
            await servers.expect(0, f"{RESTORE} --dry-run", "would be created")
            await servers.expect(0, RESTORE, "continues at sequence 4")
            assert await consume(shop, "ORDERS", 4) == payloads[3:]
            await servers.expect(15, RESTORE, "--if-exists replace")
            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await add_worker(shop, "ORDERS")
            await servers.expect(0, f"{RESTORE} --if-exists replace")
            assert await consume(shop, "ORDERS", 4) == payloads[3:]
            info = await shop.api("CONSUMER.INFO.ORDERS.worker")
            assert info["config"]["description"] == "bills"
            assert await stored(shop, "ORDERS") == messages

            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await servers.expect(0, f"config apply b --positions {SHOP}")
            assert await consume(shop, "ORDERS", 4) == payloads[3:]


async def consumer_of_another_history_is_refused(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        await shop.publish("ORDERS", 5)
        await consume(shop, "ORDERS", 3)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        # `config apply` allows for clocks that differ by 0.1 s.
        await asyncio.sleep(0.2)
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 8)

        await servers.expect(15, RESTORE, "would skip the messages before sequence 4")
        await servers.expect(15, f"config apply b --positions {SHOP}", "other messages")
        assert not await shop.api("CONSUMER.INFO.ORDERS.worker")


async def consumer_of_a_queue_is_created_but_never_replaced(path: Path) -> None:
    for retention in ("workqueue", "interest"):
        (path / retention).mkdir()
        async with shop_servers(path / retention, VERSIONS[1]) as servers:
            shop = await start(servers)
            await shop.create("JOBS", retention=retention)
            await add_worker(shop, "JOBS")
            if retention == "interest":
                await add_worker(shop, "JOBS", "idle")
            jobs = await shop.publish("JOBS", 5)
            await consume(shop, "JOBS", 2)
            await servers.expect(0, f"backup stream JOBS b {SHOP}")

            await servers.expect(15, f"{RESTORE} --if-exists replace", "can drop jobs")
            await shop.api("CONSUMER.DELETE.JOBS.worker")
            await servers.expect(0, RESTORE)
            assert await consume(shop, "JOBS", 3) == jobs[2:]
