"""Recoveries in which ALL sources ORDERS and PAY, and ARCHIVE mirrors ALL."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, shop_servers, start
from lifeboat_tests.commands.keep_newer.tallies import publish
from lifeboat_tests.commands.triage_apply.copies import NEWEST, back_up, recover
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

AGGREGATE = {"name": "ALL", "sources": [{"name": "ORDERS"}, {"name": "PAY"}]}
ARCHIVE = {"name": "ARCHIVE", "mirror": {"name": "ALL"}}


async def create_chain(servers: Servers) -> Plain:
    shop = await start(servers)
    for stream in ("ORDERS", "PAY"):
        await shop.create(stream)
    await shop.api("STREAM.CREATE.ALL", AGGREGATE)
    await shop.api("STREAM.CREATE.ARCHIVE", ARCHIVE)
    return shop


async def publish_in_turns(
    shop: Plain, rounds: int, last_copy: str = "ARCHIVE"
) -> None:
    for stream in ("ORDERS", "PAY") * rounds:
        await shop.wait_for(last_copy, await publish(shop, stream, 1))


async def expect_chain(shop: Plain, count: int) -> None:
    """Both copies have each message once, also new ones."""
    await publish_in_turns(shop, 1)
    payloads = await shop.read("ORDERS") + await shop.read("PAY")
    assert len(payloads) == count + 2, payloads
    for copy in ("ALL", "ARCHIVE"):
        assert sorted(await shop.read(copy)) == sorted(payloads), copy


async def messages_that_are_copied_again_are_doubled_nowhere(path: Path) -> None:
    """ALL skips the first 5 messages of the wiped PAY, and a point has the later 7."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await create_chain(servers)
        await publish_in_turns(shop, 5)
        add_point = f"lifeboat backup system --repo r {servers.logins()}"
        (await servers.run(add_point)).expect(0)
        await servers.rebuild(wipe="jetstream/shop/streams/PAY/msgs")
        shop = await servers.login("shop")
        await shop.wait_for("ARCHIVE", (await publish(shop, "PAY", 12))[5:])
        await servers.run(add_point)

        apply = f"triage --apply --yes --repo r {servers.logins()}"
        await servers.expect(0, apply, "shop/ALL copies 7 messages again")
        await servers.run(add_point)
        await expect_chain(shop, 22)
        await servers.expect(0, f"triage --repo r {servers.logins()}")


async def lost_aggregate_gets_the_sequences_of_its_mirror(path: Path) -> None:
    async def has_caught_up() -> None:
        assert len(await shop.read("ALL")) == 22

    for is_recreated in (False, True):
        async with shop_servers(path / str(is_recreated), NEWEST) as servers:
            shop = await create_chain(servers)
            await publish_in_turns(shop, 4)
            await back_up(servers)
            await publish_in_turns(shop, 4)
            await shop.api("STREAM.DELETE.ALL")
            for stream in ("ORDERS", "PAY"):
                await publish(shop, stream, 3)
            if is_recreated:
                await shop.api("STREAM.CREATE.ALL", AGGREGATE)
                await until(has_caught_up)

            await recover(servers, 0)
            await expect_chain(shop, 22)


async def busy_queue_on_a_wiped_disk_gets_its_jobs_back(path: Path) -> None:
    """Only AUDIT shows the wipe, because JOBS has passed the end of its backup."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("AUDIT")
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await publish(shop, "AUDIT", 10)
        jobs = await publish(shop, "JOBS", 5)
        await back_up(servers)
        servers.kill(wipe="jetstream/shop/streams/AUDIT/msgs")
        await servers.rebuild(wipe="jetstream/shop/streams/JOBS/msgs")
        shop = await servers.login("shop")
        await publish(shop, "JOBS", 8)
        await consume(shop, "JOBS", 8)

        await recover(
            servers, 0, "Unknown: whatever was published to shop/AUDIT, shop/JOBS"
        )
        assert await consume(shop, "JOBS", 5) == jobs


async def replaced_consumer_of_an_interest_stream_is_a_doubt(path: Path) -> None:
    """Its successor has made more deliveries than the backup has events."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("EVENTS", retention="interest")
        await add_worker(shop, "EVENTS")
        events = await publish(shop, "EVENTS", 7)
        await consume(shop, "EVENTS", 2)
        await back_up(servers)
        await shop.api("CONSUMER.DELETE.EVENTS.worker")
        await add_worker(shop, "EVENTS")
        await publish(shop, "EVENTS", 20)
        await consume(shop, "EVENTS", 20)

        triage = f"triage --backups b {servers.logins()}"
        await servers.expect(11, triage, "unless a consumer that was deleted since")
        await recover(servers, 0)
        assert await consume(shop, "EVENTS", 5) == events[2:]
