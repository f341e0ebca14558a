"""In doubt, a repository keeps its points, and reports what they lack."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.commands.keep_newer.deliveries import pull
from lifeboat_tests.commands.keep_newer.messages import VERSIONS, put
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import until

POINT = f"backup account --repo r {SHOP}"
RESTORE = f"restore stream ORDERS --repo r --if-exists replace {SHOP}"
REPAIR = f"{RESTORE} --keep-newer"
# A stream lists this many open incidents, and one more for all further losses.
MAX_INCIDENTS = 50


@slow
async def prune_keeps_the_point_before_every_loss(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 5)

        async def lose_message(name: str) -> int:
            await put(shop, "ORDERS.lost", name)
            saved = await servers.expect(0, f"{POINT} --json")
            await shop.api("STREAM.PURGE.ORDERS", {"filter": "ORDERS.lost"})
            await servers.expect(10, POINT, "ORDERS", " lost ", "[incident]")
            return int(saved.json["point"]["number"])

        prune = "repo prune --repo r --keep 0s"
        points = [await lose_message(f"order {n}") for n in range(MAX_INCIDENTS)]
        await servers.expect(0, prune)
        points += [await lose_message(f"later order {n}") for n in range(3)]
        await servers.expect(12, prune, "too many open incidents")
        await servers.expect(0, f"{prune} --allow prune-blocked:ORDERS")
        for point in (points[9], *points[-4:]):
            read = f"cat ORDERS --repo r --at {point} --subject ORDERS.lost"
            await servers.expect(0, read, "ORDERS.lost")

        await servers.expect(0, f"accept ORDERS --repo r {SHOP}")
        kept = (await servers.expect(0, f"{prune} --json")).json["kept"]
        assert kept == [[points[-1] + 1] * 2], kept


@slow
async def small_loss_needs_the_choice_of_a_point(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        orders = await shop.publish("ORDERS", 10)
        await servers.expect(0, POINT)
        await shop.api("STREAM.PURGE.ORDERS", {"seq": 3})
        orders += await shop.publish("ORDERS", 2)
        await servers.expect(10, POINT, "lost 2 messages")
        await servers.expect(0, POINT)

        await servers.expect(15, RESTORE, "--at last-good")
        await servers.expect(15, f"restore account --repo r --dry-run {SHOP}", "--at")
        await servers.expect(12, "repo export a --repo r", "[point-after-loss]")
        await servers.expect(0, "repo export b --repo r --allow point-after-loss")
        await servers.expect(0, "repo export c --repo r --at latest")
        await servers.expect(0, f"republish ORDERS --repo r --dry-run {SHOP}", "2 mes")
        await servers.expect(0, "restore test --repo r", "10 messages")
        await servers.expect(0, REPAIR, "gets 2 messages")
        assert await shop.read("ORDERS") == orders
        await servers.expect(0, POINT, "that incident is closed")


async def system_reports_a_small_loss(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 10)
        point = f"backup system --repo r {servers.logins()}"
        restore = f"restore system --repo r --dry-run {servers.logins()}"
        await servers.expect(0, point)
        await shop.api("STREAM.PURGE.ORDERS", {"seq": 3})
        await servers.expect(10, point, "account shop: ORDERS lost 2")
        await servers.expect(15, restore, "--at last-good")
        await servers.expect(12, "repo export a --repo r", "[point-after-loss]")

        await shop.api("STREAM.PURGE.ORDERS", {"seq": 4})
        await servers.expect(0, f"{point} --allow incident:shop/ORDERS")
        await servers.expect(15, f"{restore} --at last-good", "several open incidents")


@slow
async def last_good_is_refused_after_two_losses(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        orders = await shop.publish("ORDERS", 10)
        await servers.expect(0, POINT)
        await shop.api("STREAM.PURGE.ORDERS", {"seq": 3})
        orders += await shop.publish("ORDERS", 2)
        await servers.expect(10, POINT)
        await shop.api("STREAM.PURGE.ORDERS")
        await servers.expect(10, POINT)

        for command in (REPAIR, f"{REPAIR} --at last-good"):
            await servers.expect(15, command, "point 1 has it", "point 2 has it")
        await servers.expect(0, "restore test --repo r")
        for point in (2, 1):
            await servers.expect(0, f"{REPAIR} --at {point}")
        assert await shop.read("ORDERS") == orders
        assert not (await servers.expect(0, f"{POINT} --json")).json["incidents"]


async def old_incident_hides_no_later_messages(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        orders = await shop.publish("ORDERS", 10)
        await servers.expect(0, POINT)
        await shop.api("STREAM.PURGE.ORDERS", {"seq": 2})
        orders += await shop.publish("ORDERS", 3)
        await servers.expect(10, POINT)
        await shop.api("STREAM.DELETE.ORDERS")

        await servers.expect(12, f"{REPAIR} --dry-run", "newest point has 3 messages")
        await servers.expect(12, REPAIR, "[later-messages]")
        await servers.expect(0, f"{REPAIR} --at latest")
        assert await shop.read("ORDERS") == orders


async def lowered_limit_is_an_incident(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", max_msgs=1000)
        await shop.publish("ORDERS", 10)
        await servers.expect(0, POINT)
        await update(shop, "ORDERS", max_msgs=10)
        await servers.expect(0, POINT)

        await update(shop, "ORDERS", max_msgs=7)
        audit = await servers.run(f"lifeboat audit --repo r {SHOP}")
        assert "lacks 3 messages that a purge or an edit" in audit.stdout, audit
        await servers.expect(10, POINT, "lowered from 10 to 7", "removed 3 messages")


async def unselected_stream_is_restored_as_incomplete(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        for stream in ("ORDERS", "OTHER"):
            await shop.create(stream)
            await shop.publish(stream, 2)
        await servers.expect(0, POINT)
        await servers.expect(0, f"{POINT} --exclude ORDERS")

        account = f"restore account --repo r --if-exists replace {SHOP}"
        export = "repo export a --repo r"
        for command in (f"{RESTORE} --dry-run", RESTORE, account, export):
            await servers.expect(12, command, "later backups have not selected it")
        await servers.expect(0, f"{account} --exclude ORDERS")
        await servers.expect(0, f"{RESTORE} --allow unselected-stream")
        await servers.expect(0, f"{RESTORE} --at 1")


@slow
async def failing_stream_ends_backup_and_restore_with_12(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1], nodes=3) as servers:
        shop = await start(servers)
        for stream, replicas in (("ORDERS", 1), ("OTHER", 3)):
            await shop.create(stream, num_replicas=replicas)
            await shop.publish(stream, 2)

        async def follow_until(is_incomplete: bool) -> int:
            backup = await servers.spawn(f"lifeboat {POINT} --every 1s --json")
            assert backup.stdout
            while bool(json.loads(await backup.stdout.readline())["missing"]) != (
                is_incomplete
            ):
                pass
            backup.terminate()
            return await backup.wait()

        assert await follow_until(is_incomplete=False) == 0
        node = (await shop.api("STREAM.INFO.ORDERS"))["cluster"]["leader"]
        servers.kill(node)
        shop = await until(lambda: servers.login("shop"))
        await shop.publish("OTHER", 1)
        await shop.streams()
        assert await follow_until(is_incomplete=True) == 12

        servers.start_node(node)
        beside = f"restore stream ORDERS --repo r --rename OLD --set subjects=o {SHOP}"
        await until(lambda: servers.expect(12, beside, "[outdated-stream]"))
        assert len(await shop.read("OLD")) == 2


async def skipped_pending_message_is_reported(path: Path) -> None:
    async def move_floor_past_pending_message() -> None:
        """The server can also end the purged delivery first, and keep its floor."""
        for subject in "aba":
            await put(shop, f"ORDERS.{subject}", subject)
        pending = [await pull(shop, "ORDERS") for _ in range(3)]
        await shop.api("STREAM.PURGE.ORDERS", {"filter": "ORDERS.b"})
        await pending[2].ack_sync(10)
        info = await shop.api("CONSUMER.INFO.ORDERS.worker")
        if info["ack_floor"]["stream_seq"] < info["delivered"]["stream_seq"]:
            await pending[0].ack_sync(10)
            raise AssertionError(info)

    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS", ack_wait=600 * 10**9)
        await servers.expect(0, POINT)
        await until(move_floor_past_pending_message)
        await servers.expect(0, POINT)

        await servers.expect(12, RESTORE, "worker skips at least 1 message")


@slow
async def healthy_account_gets_0_from_every_round(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await shop.create("EVENTS", retention="interest")
        await shop.create("LOGS", max_age=3 * 10**8, duplicate_window=10**8)
        await shop.create("KV_carts", max_msgs_per_subject=1, allow_rollup_hdrs=True)
        await shop.create("ORDERS", max_msgs=20)
        await shop.create("COPY", mirror={"name": "ORDERS"})
        for queue in ("JOBS", "EVENTS"):
            await add_worker(shop, queue)

        for number in range(30):
            for stream in ("JOBS", "EVENTS", "LOGS", "ORDERS"):
                await shop.publish(stream, 5)
            for queue in ("JOBS", "EVENTS"):
                await consume(shop, queue, 3 + 3 * (number % 2))
            await put(shop, f"KV_carts.{number}", "cart")
            await put(shop, f"KV_carts.{number // 2}", "", KV_Operation="DEL")
            await servers.expect(0, POINT)
            if number % 10 == 9:
                await servers.expect(0, "repo prune --repo r --keep 0s")
                await servers.expect(0, f"repo export {number} --repo r")
