"""`restore consumer` brings a position back, or says why that would skip or drop messages."""

import asyncio
from pathlib import Path

from nats.aio.msg import Msg

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
)
from lifeboat_tests.commands.keep_newer.messages import VERSIONS, stored
from lifeboat_tests.commands.keep_newer.running_state import expect_idle
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import until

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
            await add_worker(shop, "ORDERS", max_deliver=7)
            lost = "max_deliver 7 (saved: the default)"
            await servers.expect(0, f"{RESTORE} --if-exists replace", lost)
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


async def subscribed_worker_gets_only_what_it_had_not_finished(path: Path) -> None:
    received = []

    async def work(message: Msg) -> None:
        received.append(message.data.decode())
        await message.ack_sync()

    async def expect_received(payloads: list[str]) -> None:
        assert received == payloads

    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.client.subscribe("deliver", cb=work)
        await add_worker(shop, "ORDERS", deliver_subject="deliver")
        payloads = await shop.publish("ORDERS", 200)
        await expect_idle(shop, "ORDERS")
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        payloads += await shop.publish("ORDERS", 3)

        await servers.expect(0, RESTORE)
        await until(lambda: expect_received(payloads), 10)
        await add_worker(shop, "ORDERS", deliver_subject="deliver")


@slow
async def consumer_of_new_messages_keeps_its_definition(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            await add_worker(shop, "ORDERS", "other")
            payloads = await shop.publish("ORDERS", 3)
            await add_worker(shop, "ORDERS", deliver_policy="new")
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await servers.expect(0, RESTORE)
            await add_worker(shop, "ORDERS", deliver_policy="new")

            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": 1})
            payloads += await shop.publish("ORDERS", 2)
            await consume(shop, "ORDERS", 3, "other")
            if version == VERSIONS[1]:
                await servers.expect(15, RESTORE, "--reload-stream", "--sequence 4")
            await servers.expect(0, f"{RESTORE} --reload-stream")
            await add_worker(shop, "ORDERS", deliver_policy="new")
            assert await consume(shop, "ORDERS", 2) == payloads[3:]
            assert await consume(shop, "ORDERS", 1, "other") == payloads[4:]
            assert await shop.read("ORDERS") == payloads[1:]


async def position_comes_from_before_the_consumer_began_again(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 9)
        for finished, code in ((8, 0), (2, 10)):
            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await add_worker(shop, "ORDERS")
            await consume(shop, "ORDERS", finished)
            await servers.expect(code, f"backup account --repo repo {SHOP}")

        restore = f"restore consumer ORDERS worker --repo repo {SHOP}"
        await servers.expect(0, f"{restore} --if-exists replace")
        assert await consume(shop, "ORDERS", 1) == payloads[8:]
