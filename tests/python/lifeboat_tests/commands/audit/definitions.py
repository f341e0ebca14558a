"""What the definitions of streams and consumers show, in directories and repositories."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, start, update
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

SHOP = ("shop",)
LOGINS = "--sys-context sys --context shop"
POINT = f"backup system --repo r {LOGINS}"
SOURCES = ("--backups b", "--repo r")


async def save(servers: Servers) -> None:
    await servers.expect(0, f"backup system b/1 {LOGINS}")
    await servers.expect(0, POINT)


async def expect_loss(servers: Servers, *texts: str) -> None:
    """Every command finds the loss, in both kinds of backup. The point comes last."""
    for source in SOURCES:
        await servers.expect(10, f"audit --context shop {source}", *texts)
        await servers.expect(10, f"audit --all-accounts {LOGINS} {source}", *texts)
        triage = await servers.run(f"lifeboat triage {LOGINS} {source} --time-limit 2m")
        assert triage.code in (10, 11), triage
        triage.expect(triage.code, *texts)
    await servers.expect(10, POINT, *texts)


async def put(shop: Plain, stream: str, keys: str, value: str = "value") -> None:
    for key in keys:
        await shop.client.request(f"{stream}.{key}", value.encode(), 10)


async def purge_is_found_by_the_slowest_consumer(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("EVENTS", retention="interest")
        for name in ("fast", "slow"):
            await add_worker(shop, "EVENTS", name)
        await shop.publish("EVENTS", 25)
        await consume(shop, "EVENTS", 25, "fast")
        await consume(shop, "EVENTS", 5, "slow")
        await save(servers)
        await shop.api("STREAM.PURGE.EVENTS")
        await shop.publish("EVENTS", 3)
        await consume(shop, "EVENTS", 3, "fast")
        await expect_loss(servers, "lost 20 messages")


async def work_of_a_fast_and_a_slow_consumer_is_no_loss(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("EVENTS", retention="interest")
        for name in ("fast", "slow"):
            await add_worker(shop, "EVENTS", name)
        for _ in range(4):
            await shop.publish("EVENTS", 10)
            await consume(shop, "EVENTS", 10, "fast")
            await consume(shop, "EVENTS", 6, "slow")
            await servers.expect(0, POINT)
        await servers.expect(0, f"triage {LOGINS} --repo r --time-limit 2m")


async def lowered_limit_is_a_loss_once_it_removes_messages(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", max_msgs=40)
        await shop.publish("ORDERS", 30)
        await save(servers)
        await update(shop, "ORDERS", max_msgs=30)
        for source in SOURCES:
            await servers.expect(0, f"audit --context shop {source}")
        await update(shop, "ORDERS", max_msgs=18)
        await expect_loss(servers, " 12 messages", "max_msgs lowered from 40 to 18")


async def shorter_history_is_a_loss_and_a_longer_one_is_not(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("KV_carts", max_msgs_per_subject=5, allow_rollup_hdrs=True)
        await put(shop, "KV_carts", "ab" * 6)
        await save(servers)
        await put(shop, "KV_carts", "a")
        await update(shop, "KV_carts", max_msgs_per_subject=8)
        for source in SOURCES:
            await servers.expect(0, f"audit --context shop {source}")
        await update(shop, "KV_carts", max_msgs_per_subject=2)
        await expect_loss(servers, "max_msgs_per_subject lowered from 5 to 2")


async def purge_of_a_subject_is_counted_exactly(path: Path) -> None:
    """The later messages hide 4 of the 7 from the counts."""
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await put(shop, "ORDERS", "aab" * 7)
        await save(servers)
        await shop.api("STREAM.PURGE.ORDERS", {"filter": "ORDERS.b"})
        await put(shop, "ORDERS", "aaaa")
        without_login = "audit --all-accounts --sys-context sys --backups b"
        await servers.expect(10, without_login, "has lost at least 3 messages")
        await expect_loss(servers, "lost 7 messages")


async def purge_of_unsaved_messages_is_a_lower_bound(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        await save(servers)
        await shop.publish("ORDERS", 5)
        await shop.api("STREAM.PURGE.ORDERS")
        await expect_loss(servers, "lost at least 20 messages")


async def create_bucket(shop: Plain) -> None:
    await shop.create("KV_cursors", max_msgs_per_subject=1, allow_rollup_hdrs=True)


async def creation_time_that_a_restart_has_moved_is_no_incident(path: Path) -> None:
    async with Servers(path, accounts=SHOP, version="2.12.8") as servers:
        shop = await start(servers)
        await create_bucket(shop)
        await put(shop, "KV_cursors", "abc")
        await save(servers)
        created = (await shop.api("STREAM.INFO.KV_cursors"))["created"]
        for _ in range(2):
            servers.stop()
            shop = await start(servers)
            await update(shop, "KV_cursors")
            await put(shop, "KV_cursors", "abc", "newer")
        assert (await shop.api("STREAM.INFO.KV_cursors"))["created"] != created

        for source in SOURCES:
            audit = f"audit --context shop {source}"
            await servers.expect(0, audit, "a restart has changed their creation time")
        await servers.expect(0, POINT)
        prune = "repo prune --repo r/accounts/shop --keep-from 2 --dry-run"
        await servers.expect(0, prune, "3 messages of")


async def bucket_that_was_created_again_is_an_incident(path: Path) -> None:
    """All of its keys have values again, but those can be the defaults of a service."""
    async with Servers(path, accounts=SHOP, version="2.15.1") as servers:
        shop = await start(servers)
        await create_bucket(shop)
        await put(shop, "KV_cursors", "abc")
        await save(servers)
        await shop.api("STREAM.DELETE.KV_cursors")
        await create_bucket(shop)
        await put(shop, "KV_cursors", "abc" * 3, "default")
        await servers.expect(11, "audit --context shop --backups b", "created again")
        await servers.expect(10, POINT, "created again")
