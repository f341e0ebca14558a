"""Lifeboat stays within what a server allows its clients."""

import asyncio
from pathlib import Path

from lifeboat_tests.commands.common.leaf_nodes import STREAMS, back_up_small_streams
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.link import Link, Packet, add_context, add_distant_context
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers


async def move_streams_within(path: Path, limit: int, nodes: int = 1) -> None:
    async with Servers(path, nodes, accounts=("shop",)) as servers:
        servers.extra_config = {"max_subscriptions": limit}
        await servers.start()
        await add_distant_context(servers, 0.02)
        shop = await back_up_small_streams(servers)
        saved = await servers.expect(0, "backup account distant --context distant")
        assert "retry" not in saved.stderr, saved
        for stream in STREAMS:
            await shop.api(f"STREAM.DELETE.{stream}")
        await servers.expect(0, "restore account distant --context distant")
        assert [len(await shop.read(stream)) for stream in STREAMS] == [2] * 24


@slow
async def parallel_transfers_fit_the_limit_of_subscriptions(path: Path) -> None:
    await move_streams_within(path, 20)


@slow
async def transfers_of_a_cluster_fit_the_least_limit(path: Path) -> None:
    await move_streams_within(path, 6, nodes=3)


async def replacement_without_room_to_subscribe_deletes_nothing(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        servers.extra_config = {"max_subscriptions": 4}
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 3)
        await servers.expect(0, "backup stream ORDERS saved --context shop")
        replace = "restore stream saved --if-exists replace --context shop"
        await servers.expect(15, replace, "max_subscriptions")
        assert await shop.read("ORDERS") == payloads


@slow
async def snapshot_without_room_to_subscribe_names_the_limit(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        servers.extra_config = {"max_subscriptions": 1}
        await servers.start()
        await (await servers.login("shop")).create("ORDERS")
        backup = "backup stream ORDERS saved --context shop"
        await servers.expect(15, backup, "max_subscriptions")


class StallingLink(Link):
    """Holds back all requests for a while, once the windows have grown."""

    has_stalled = False

    async def deliver(
        self, packets: asyncio.Queue[Packet | None], sink: asyncio.StreamWriter
    ) -> None:
        released: asyncio.Queue[Packet | None] = asyncio.Queue()
        delivering = asyncio.create_task(super().deliver(released, sink))
        while packet := await packets.get():
            if (
                packet.publishes
                and self.traffic.publishes > 3600
                and not self.has_stalled
            ):
                self.has_stalled = True
                await asyncio.sleep(5)
            released.put_nowait(packet)
        released.put_nowait(None)
        await delivering


async def publish_many(shop: Plain, stream: str, count: int) -> None:
    for _ in range(count - 1):
        await shop.client.publish(f"{stream}.x", b"x")
    await shop.client.request(f"{stream}.x", b"x", 60)


@slow
async def requests_of_all_streams_share_a_bound(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        link = StallingLink(servers.processes["n1"].port, round_trip=0.2)
        listener = await link.listen()
        servers.callback(listener.close)
        add_context(servers, "distant", "shop", listener.sockets[0].getsockname()[1])
        shop, streams = await servers.login("shop"), STREAMS[:6]
        for stream in streams:
            await shop.create(stream)
            await publish_many(shop, stream, 1)
        await servers.expect(0, "backup account --repo repo --context shop")
        for stream in streams:
            await publish_many(shop, stream, 1200)
        options = "--jobs 8 --timeout 60s --context distant"
        await servers.expect(0, f"backup account --repo repo {options}")
        assert link.has_stalled and link.traffic.publishes > 7200, link.traffic
        assert link.traffic.most_under_way < 1100, link.traffic
