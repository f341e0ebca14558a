"""A repair takes nothing from a running stream, unless the user asks for that."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import shop_servers, start
from lifeboat_tests.commands.keep_newer.tallies import publish
from lifeboat_tests.commands.triage_apply.copies import NEWEST, back_up, recover
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.proxy import Proxy, Request

READERS = ("audit", "billing")
KEEP = "restore stream b --if-exists replace --keep-newer"
TAKES = "--allow takes-live-messages"


async def expect_each_reader_has(shop: Plain, count: int) -> None:
    async def probe() -> None:
        info = await shop.api("STREAM.INFO.ALL", {"subjects_filter": ">"})
        expected = {f"{reader}.x": count for reader in READERS}
        assert info["state"].get("subjects") == expected, info

    await until(probe)


async def sources_that_differ_in_their_destinations_both_stay(path: Path) -> None:
    def source(reader: str) -> dict[str, object]:
        transform = {"src": "ORDERS.>", "dest": f"{reader}.>"}
        return {"name": "ORDERS", "subject_transforms": [transform]}

    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("ALL", sources=list(map(source, READERS)))
        payloads = await publish(shop, "ORDERS", 20)
        await expect_each_reader_has(shop, 20)
        await back_up(servers)
        await servers.expect(0, f"triage --backups b {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS")

        assert "twice" not in (await recover(servers, 0)).stdout
        assert await shop.read("ORDERS") == payloads
        await publish(shop, "ORDERS", 1)
        await expect_each_reader_has(shop, 21)


async def only_copies_leave_if_the_user_accepts_their_count(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("ALL", sources=[{"name": "ORDERS"}])
        payloads = await publish(shop, "ORDERS", 5)
        await shop.wait_for("ALL", payloads)
        await servers.expect(0, "backup stream ALL b --context shop")
        payloads += await publish(shop, "ORDERS", 5)
        await shop.wait_for("ALL", payloads)
        # ALL has to copy 6 to 10 again, and only ALL still has 8 and 9.
        await shop.api("STREAM.PURGE.ALL", {"seq": 7})
        for sequence in (8, 9):
            assert await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": sequence})

        keep = f"{KEEP} --context shop"
        await servers.expect(15, keep, "would remove 2 messages", TAKES)
        assert await shop.read("ALL") == payloads[6:]
        await servers.expect(12, f"{keep} {TAKES}", "would remove 2 messages")
        await shop.wait_for("ALL", payloads[:7] + payloads[9:])


async def removal_that_begins_after_the_plan_stops_the_repair(path: Path) -> None:
    async def remove_original(request: Request) -> None:
        if request.subject.endswith("UPDATE.ALL"):
            await shop.request("$JS.API.STREAM.MSG.DELETE.ORDERS", {"seq": 9})

    async with shop_servers(path, NEWEST) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        await shop.create("ORDERS")
        await shop.create("ALL", sources=[{"name": "ORDERS"}])
        payloads = await publish(shop, "ORDERS", 5)
        await shop.wait_for("ALL", payloads)
        await servers.expect(0, "backup stream ALL b --context shop")
        payloads += await publish(shop, "ORDERS", 5)
        await shop.wait_for("ALL", payloads)
        await shop.api("STREAM.PURGE.ALL", {"seq": 7})

        proxy.rule = remove_original
        await servers.expect(15, f"{KEEP} --context proxy {TAKES}", "remove 1 message")
        payloads += await shop.publish("ALL", 1)
        assert await shop.read("ALL") == payloads[6:]


async def empty_stream_that_fills_after_the_plan_is_kept(path: Path) -> None:
    late: list[str] = []

    async def fill(request: Request) -> None:
        if request.subject.endswith("UPDATE.ORDERS") and not late:
            late.extend(await publish(shop, "ORDERS", 1))

    async with shop_servers(path, NEWEST) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        await shop.create("ORDERS")
        await publish(shop, "ORDERS", 5)
        await servers.expect(0, "backup account b --context shop")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")

        proxy.rule = fill
        restore = "restore account b --replace-empty --context proxy"
        await servers.expect(15, restore, "no longer empty")
        late += await publish(shop, "ORDERS", 1)
        assert await shop.read("ORDERS") == late
