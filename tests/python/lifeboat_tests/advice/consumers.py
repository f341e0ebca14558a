"""Follows the advice to delete a consumer, or to create it again."""

import asyncio
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    find_number,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

AUDIT = f"audit {SHOP} --fail-on never"


def starting_at(sequence: int) -> Json:
    return {"deliver_policy": "by_start_sequence", "opt_start_seq": sequence}


async def overtake_stream(servers: Servers, retention: str) -> Plain:
    """The worker of ORDERS is at sequence 8, but the stream has gone back to 3."""
    blocks = servers.directory / "n1/jetstream/shop/streams/ORDERS/msgs"
    shop = await start(servers)
    await shop.create("ORDERS", retention=retention)
    await add_worker(shop, "ORDERS")
    for count in (3, 5):
        await shop.publish("ORDERS", count)
        await consume(shop, "ORDERS", count)
        await asyncio.to_thread(servers.stop)
        blocks.rename(servers.directory / f"after-{count}")
        shutil.copytree(servers.directory / "after-3", blocks)
        shop = await start(servers)
    return shop


async def consumer_that_is_ahead_gets_the_skipped_messages(
    path: Path, version: str
) -> None:
    async with shop_servers(path, version) as servers:
        shop = await overtake_stream(servers, "limits")
        first = find_number("opt_start_seq ", await servers.expect(0, AUDIT))
        skipped = await shop.publish("ORDERS", 2)
        await servers.expect(0, AUDIT, "at the first message that was published since")
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await add_worker(shop, "ORDERS", **starting_at(first))
        assert await consume(shop, "ORDERS", 2) == skipped


async def worker_that_is_ahead_is_replaced_without_a_loss(
    path: Path, version: str
) -> None:
    remedies = {
        "workqueue": "delete the consumer and create it again",
        "interest": "create another consumer before you delete it",
    }
    for retention, remedy in remedies.items():
        async with shop_servers(path / retention, version) as servers:
            shop = await overtake_stream(servers, retention)
            jobs = await shop.publish("ORDERS", 2)
            await servers.expect(0, AUDIT, remedy)
            assert await shop.read("ORDERS") == jobs
            if retention == "interest":
                await add_worker(shop, "ORDERS", "next")
            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await add_worker(shop, "ORDERS", "next")
            assert await consume(shop, "ORDERS", 2, "next") == jobs


async def lost_consumer_returns_to_its_position(path: Path, version: str) -> None:
    """A sealed stream and a mirror accept such a consumer too."""
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        payloads = await shop.publish("ORDERS", 5)
        await update(shop, "ORDERS", sealed=True)
        for stream in ("ORDERS", "COPY"):
            await add_worker(shop, stream)
            await consume(shop, stream, 3)
        await servers.expect(0, f"backup account b {SHOP}")
        for stream in ("ORDERS", "COPY"):
            await shop.api(f"CONSUMER.DELETE.{stream}.worker")
            await add_worker(shop, stream)
            audit = await servers.expect(0, f"{AUDIT} --backups b")
            first = find_number("--if-exists replace --sequence ", audit)
            restore = f"restore consumer b/{stream} worker --if-exists replace"
            await servers.expect(0, f"{restore} --sequence {first} {SHOP}")
            assert await consume(shop, stream, 2) == payloads[3:]


async def refused_positions_apply_after_a_restore(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 5)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await add_worker(shop, "ORDERS")
        await consume(shop, "ORDERS", 3)
        await servers.expect(0, f"config save --positions saved {SHOP}")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 4)
        apply = f"config apply --positions saved {SHOP}"
        await servers.expect(15, apply, "restore the stream first")
        await servers.expect(0, f"restore stream b --if-exists replace {SHOP}")
        await servers.expect(0, apply)
        assert await consume(shop, "ORDERS", 2) == payloads[3:]
