"""In doubt, a repair delivers a job again."""

from pathlib import Path

from nats.aio.msg import Msg

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
)
from lifeboat_tests.commands.keep_newer.messages import KEEP, VERSIONS, put
from lifeboat_tests.commands.keep_newer.running_state import expect_idle
from lifeboat_tests.support.plain import Plain


async def pull(shop: Plain, stream: str) -> Msg:
    inbox = await shop.client.subscribe(shop.client.new_inbox())
    subject = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.worker"
    await shop.client.publish(subject, b"1", inbox.subject)
    return await inbox.next_msg(10)


async def failed_deliveries_are_no_finished_jobs(path: Path) -> None:
    for retention in ("limits", "workqueue", "interest"):
        async with shop_servers(path / retention, VERSIONS[1]) as servers:
            shop = await start(servers)
            await shop.create("JOBS", retention=retention)
            await add_worker(shop, "JOBS")
            jobs = await shop.publish("JOBS", 5)
            await servers.expect(0, f"backup stream JOBS b {SHOP}")
            for _ in range(7):
                failed = await pull(shop, "JOBS")
                await shop.client.request(failed.reply, b"-NAK", 10)
            await shop.api("STREAM.PURGE.JOBS")

            await servers.expect(0, KEEP, "worker up to 5 messages")
            assert await consume(shop, "JOBS", 5) == jobs
            await expect_idle(shop, "JOBS")


async def consumer_without_acknowledgements_repeats_nothing(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS", ack_policy="none")
        await shop.publish("ORDERS", 3)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        for _ in range(3):
            await pull(shop, "ORDERS")
        await shop.api("STREAM.PURGE.ORDERS")
        await shop.publish("ORDERS", 1)
        await pull(shop, "ORDERS")

        await servers.expect(0, KEEP, "gets 3 messages")
        await expect_idle(shop, "ORDERS")


async def queue_gets_the_jobs_of_a_purge_with_wildcards(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        jobs = ["eu.a", "eu.b", "us.a", "us.b"]
        for job in jobs:
            await put(shop, f"JOBS.{job}", job)
        await servers.expect(0, f"backup stream JOBS b {SHOP}")
        await shop.api("STREAM.PURGE.JOBS", {"filter": "JOBS.eu.*"})
        await consume(shop, "JOBS", 2)

        await servers.expect(0, KEEP)
        assert await consume(shop, "JOBS", 4) == jobs
