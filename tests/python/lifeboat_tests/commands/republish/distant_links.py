"""Commands keep many requests in flight, and still keep the order and continue."""

import asyncio
import base64
import os
from collections.abc import Iterable
from pathlib import Path

from nats.js.api import ObjectMeta, ObjectMetaOptions

from lifeboat_tests.advice.fixtures import SHOP, shop_servers, start, update
from lifeboat_tests.commands.keep_newer.messages import VERSIONS
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.keys_and_objects import objects
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.link import Link, Traffic, add_distant_context
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.proxy import BAD_REQUEST, Proxy, Request
from lifeboat_tests.support.servers import Servers

DISTANT = "--context distant"
# A command that waits for each response has up to three publishes under way.
MANY = 10


async def publish(shop: Plain, messages: Iterable[tuple[str, str]]) -> None:
    for subject, payload in messages:
        await shop.client.request(subject, payload.encode(), 30)


async def read(shop: Plain, stream: str) -> list[tuple[str, str]]:
    """Returns the subjects and payloads in the order of the stream."""
    state = (await shop.api(f"STREAM.INFO.{stream}"))["state"]
    sequences = range(max(state["first_seq"], 1), state["last_seq"] + 1)
    messages = []
    for sequence in sequences:
        if found := await shop.api(f"STREAM.MSG.GET.{stream}", {"seq": sequence}):
            payload = base64.b64decode(found["message"].get("data", ""))
            messages.append((found["message"]["subject"], payload.decode()))
    return messages


async def measure(servers: Servers, link: Link, command: str, *texts: str) -> Traffic:
    link.traffic = Traffic()
    await servers.expect(0, f"{command} {DISTANT}", *texts)
    return link.traffic


async def events_continue_in_order_after_a_lost_connection(path: Path) -> None:
    events = [(f"ORDERS.{number % 2}", str(number)) for number in range(1500)]
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        link = await add_distant_context(servers)
        await shop.create("ORDERS")
        await publish(shop, events)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("STREAM.PURGE.ORDERS")

        link.limit = 700
        await servers.expect(14, f"republish b {DISTANT}", "repeat the command")
        stored = await read(shop, "ORDERS")
        assert 0 < len(stored) < len(events) and stored == events[: len(stored)]

        traffic = await measure(servers, link, "republish b")
        assert traffic.most_under_way > MANY, traffic
        assert await read(shop, "ORDERS") == events


async def stream_that_fills_up_gets_a_prefix(path: Path) -> None:
    """A client takes most of the room after the plan."""
    events = [("F.a", str(number).ljust(number % 2 * 2000)) for number in range(1200)]
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await add_distant_context(servers, 0.05)
        await shop.create("F", discard="new", max_bytes=1_500_000)
        await publish(shop, events)
        await servers.expect(0, f"backup stream F b {SHOP}")
        await shop.api("STREAM.PURGE.F")

        process = await servers.spawn(f"lifeboat republish b {DISTANT}")
        while not (await shop.api("STREAM.INFO.F"))["state"]["messages"]:
            assert process.returncode is None
        await publish(shop, [("F.live", "x" * 300_000)])
        assert await process.wait() != 0
        await update(shop, "F", max_bytes=-1)
        await servers.expect(0, f"republish b {DISTANT}")
        assert [one for one in await read(shop, "F") if one[0] == "F.a"] == events


@slow
async def chunks_of_a_killed_run_make_room_for_the_next(path: Path) -> None:
    saved = {"small": b"x", "video": os.urandom(2_000_000)}
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await add_distant_context(servers, 0.3)
        store = await shop.client.jetstream().create_object_store("files")
        await update(shop, "OBJ_files", max_bytes=2_400_000)
        for name, data in saved.items():
            options = ObjectMetaOptions(max_chunk_size=1000)
            await store.put(name, data, ObjectMeta(name, options=options))
        await servers.expect(0, f"backup stream OBJ_files b {SHOP}")
        await asyncio.gather(*(store.delete(name) for name in saved))
        await servers.expect(0, f"restore objects b small {SHOP}")

        process = await servers.spawn(f"lifeboat restore objects b video {DISTANT}")
        while (await shop.api("STREAM.INFO.OBJ_files"))["state"]["bytes"] < 450_000:
            assert process.returncode is None
        process.kill()
        await until(lambda: servers.expect(0, f"restore objects b video {SHOP}"), 10)
        assert await objects(shop) == saved


@slow
async def key_that_a_client_writes_meanwhile_is_no_loss(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        link = await add_distant_context(servers, 0.5)
        bucket = await shop.client.jetstream().create_key_value(bucket="shop")
        await bucket.put("cart", b"saved")
        await servers.expect(0, f"backup stream KV_shop b {SHOP}")
        await bucket.delete("cart")

        async def write_first() -> None:
            while b"HPUB $KV.shop.cart" not in link.last_request:
                await asyncio.sleep(0.005)
            await bucket.put("cart", b"later")

        restore = servers.expect(0, f"restore keys b cart {DISTANT}", "1 written since")
        await asyncio.gather(restore, write_first())
        assert (await bucket.get("cart")).value == b"later"


async def one_message_among_many_takes_few_requests(path: Path) -> None:
    """Servers up to 2.14 send the deleted message with their snapshot."""
    events = [("ORDERS.new", str(number)) for number in range(1000)]
    republish = "republish b --from 3 --to 3 --no-tally"

    async def reject_snapshots(request: Request) -> Json | None:
        return BAD_REQUEST if ".STREAM.SNAPSHOT." in request.subject else None

    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            link = await add_distant_context(servers, 0.002)
            await shop.create("ORDERS")
            await publish(shop, events)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": 3, "no_erase": True})

            for _ in range(2):
                traffic = await measure(servers, link, republish)
                assert traffic.publishes < 20, traffic
            proxy = Proxy(servers)
            proxy.rule = reject_snapshots
            await proxy.start("shop")
            await servers.expect(0, f"{republish} --context proxy")
            assert await read(shop, "ORDERS") == [*events[:2], *events[3:], events[2]]


@slow
async def many_keys_return_with_their_history(path: Path) -> None:
    keys = [f"$KV.shop.k{number}" for number in range(300)]
    values = [(key, f"{key} {version}") for key in keys for version in range(3)]
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            link = await add_distant_context(servers)
            js = shop.client.jetstream()
            bucket = await js.create_key_value(bucket="shop", history=3)
            await publish(shop, values)
            await servers.expect(0, f"backup stream KV_shop b {SHOP}")

            await shop.api("STREAM.PURGE.KV_shop")
            traffic = await measure(servers, link, "republish b")
            assert traffic.most_under_way > MANY, traffic
            stored = await read(shop, "KV_shop")
            by_key = sorted(stored, key=lambda message: keys.index(message[0]))
            assert by_key == values

            for number in range(100):
                await bucket.purge(f"k{number}")
            await bucket.put("k0", b"later")
            names = " ".join(f"k{number}" for number in range(20))
            counts = "19 keys brought back, 1 written since"
            traffic = await measure(servers, link, f"restore keys b {names}", counts)
            assert traffic.publishes < 150, traffic
            counts = "80 keys brought back, 219 unchanged, 1 written since"
            await measure(servers, link, "restore keys b '>'", counts)
            current = dict(await read(shop, "KV_shop"))
            assert current == dict(values) | {keys[0]: "later"}


async def many_objects_return_whole(path: Path) -> None:
    saved = {f"file{number}": bytes([number]) * 500 for number in range(120)}
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        link = await add_distant_context(servers)
        store = await shop.client.jetstream().create_object_store("files")
        for name, data in saved.items():
            await store.put(name, data)
        await servers.expect(0, f"backup stream OBJ_files b {SHOP}")
        await asyncio.gather(*(store.delete(name) for name in saved))

        traffic = await measure(servers, link, "restore objects b file7")
        assert traffic.publishes < 25, traffic
        traffic = await measure(servers, link, "restore objects b '*'")
        assert traffic.most_under_way > MANY, traffic
        assert await objects(shop) == saved


@slow
async def many_streams_are_saved_and_created_together(path: Path) -> None:
    """A cluster also gets several restores at the same time."""
    names = sorted(f"S{number}" for number in range(24))
    for nodes in (1, 3):
        async with shop_servers(path / str(nodes), VERSIONS[1], nodes) as servers:
            shop = await start(servers)
            link = await add_distant_context(servers, 0.05)
            contents = {}
            for name in names:
                await shop.create(name)
                await shop.add_consumer(name, "worker")
                contents[name] = await shop.publish(name, 2)

            for command in ("backup account b", "config save files"):
                traffic = await measure(servers, link, command)
                assert traffic.most_under_way > MANY, (command, traffic)
            for command in ("config apply files", "restore account b"):
                for name in names:
                    await shop.api(f"STREAM.DELETE.{name}")
                traffic = await measure(servers, link, command)
                assert traffic.most_under_way > MANY, (command, traffic)
                for name in names:
                    assert await shop.api(f"CONSUMER.INFO.{name}.worker")
            assert {name: await shop.read(name) for name in names} == contents
