"""Starts the servers of a disaster, fills them, and breaks them."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import AsyncIterator
from pathlib import Path

import nats
from nats.errors import Error

from lifeboat_tests.disasters.draw import Disaster, Fate
from lifeboat_tests.server import VERSION, Server, reserve_port
from lifeboat_tests.systems.plain import Plain, until
from lifeboat_tests.systems.servers import Servers

# Before the backup and again after it, each stream gets this many messages, of which
# each consumer acknowledges this many.
PUBLISHED, ACKNOWLEDGED = 10, 4
CONSUMER_REPLICAS = {"replicated": 0, "single": 1}
SMALL_STORE, LARGE_STORE = 1_000_000, 1_000_000_000
# A leader without a quorum steps down within this time.
STEP_DOWN_SECONDS = 22
PUBLISH_PAUSE_SECONDS = 3


class Site(Servers):
    def __init__(self, path: Path, disaster: Disaster, version: str = VERSION) -> None:
        super().__init__(path, len(disaster.fates), accounts=("shop",), version=version)
        self.disaster, self.version = disaster, version
        self.fates = dict(zip(self.nodes, disaster.fates))
        self.published: dict[str, list[str]] = {}
        self.paused: set[str] = set()
        # What was acknowledged after the failure, and the streams that get more.
        self.later: dict[str, list[str]] = {}
        self.busy_streams: set[str] = set()
        self.publishing = asyncio.Lock()
        if len(self.nodes) == 6:
            self.clusters = dict(zip(self.nodes, ["east"] * 3 + ["west"] * 3))

    def nodes_with(self, *fates: Fate) -> list[str]:
        return [node for node, fate in self.fates.items() if fate in fates]

    def start_node(self, node: str) -> None:
        is_small = self.fates[node] == Fate.FULL
        self.jetstream = {"max_file_store": SMALL_STORE if is_small else LARGE_STORE}
        super().start_node(node)

    async def start_working(self, node: str) -> None:
        self.fates[node] = Fate.WORKING
        self.start_node(node)
        await asyncio.to_thread(self.processes[node].wait_until_ready)

    async def add_node(self, cluster: str) -> None:
        node = f"n{len(self.nodes) + 1}"
        self.nodes.append(node)
        self.processes[node] = Server(self, self.directory, node, self.version)
        self.routes[node], self.gateways[node] = reserve_port(self), reserve_port(self)
        self.clusters[node] = cluster
        await self.start_working(node)

    def awake_nodes(self) -> list[str]:
        running = (node for node in self.nodes if self.processes[node].is_running)
        return [node for node in running if node not in self.paused]

    async def login(self, name: str, *nodes: str) -> Plain:
        self.urls = [self.processes[node].url for node in nodes or self.awake_nodes()]
        return await super().login(name)

    async def prepare(self) -> None:
        try:
            await self.start()
        except AssertionError:
            # In a new cluster of 2.10, a member sometimes does not become current.
            await self.rebuild()
        shop = await self.login("shop")
        for cluster in sorted(set(self.clusters.values())):
            for storage in ("file", "memory"):
                for replicas in (1, 3) if len(self.nodes) > 1 else (1,):
                    await self.create(shop, cluster, storage, replicas)
        await self.work(shop)
        if self.disaster.has_backup:
            await self.expect(0, f"backup system b/monday {self.logins()}")
        await self.work(shop)
        # Followers apply the last entries with the next heartbeat.
        await asyncio.sleep(3)

    async def create(
        self, shop: Plain, cluster: str, storage: str, replicas: int
    ) -> None:
        stream = f"{cluster}_{storage}{replicas}"
        placement = {"cluster": cluster} if len(self.nodes) == 6 else None
        await shop.create(
            stream, storage=storage, num_replicas=replicas, placement=placement
        )
        self.published[stream] = []
        for name, own in CONSUMER_REPLICAS.items():
            config = {"durable_name": name, "ack_policy": "all", "num_replicas": own}
            body = {"stream_name": stream, "config": config | {"ack_wait": 10**9}}
            await shop.api(f"CONSUMER.CREATE.{stream}.{name}", body)

    async def work(self, shop: Plain) -> None:
        for stream, payloads in self.published.items():
            payloads += await shop.publish(stream, PUBLISHED)
            floor = len(payloads) // PUBLISHED * ACKNOWLEDGED
            for consumer in CONSUMER_REPLICAS:
                while await consume(shop, stream, consumer) < floor:
                    pass

    async def fill(self, node: str) -> None:
        """Publishes to a stream on this server until the server rejects a message."""
        shop, stream = await self.login("shop"), f"ballast_{node}"
        await shop.create(stream, placement={"tags": [node]})
        await shop.publish(stream, 1)
        await shop.publish_until_rejected(stream)

    async def strike(self) -> None:
        for node in self.nodes_with(Fate.FULL):
            await self.fill(node)
        for node in self.nodes_with(Fate.SLOW):
            self.processes[node].pause()
            self.paused.add(node)
        for node in self.nodes_with(Fate.STOPPED):
            self.kill(node)
        for node in self.nodes_with(Fate.LOST, Fate.EMPTY):
            self.kill(node, wipe=".")
        if len(self.nodes) > 1:
            await asyncio.sleep(STEP_DOWN_SECONDS)
        for node in self.nodes_with(Fate.EMPTY):
            await self.start_working(node)
            await asyncio.sleep(5)

    async def publish_round(self) -> None:
        """Tries each stream once. A message without an acknowledgement can be stored."""

        async def publish(shop: Plain, stream: str) -> None:
            payload = f"later {stream} {time.time_ns()}"
            with contextlib.suppress(Error):
                response = await shop.client.request(f"{stream}.x", payload.encode(), 1)
                if "error" not in json.loads(response.data):
                    self.later.setdefault(stream, []).append(payload)

        async with self.publishing:
            if shop := await self.try_login("shop"):
                await asyncio.gather(*(publish(shop, s) for s in self.busy_streams))
                await shop.client.close()

    async def try_login(self, name: str) -> Plain | None:
        urls = [self.processes[node].url for node in self.awake_nodes()]
        options = {"user": name, "password": f"secret-{name}", "error_cb": ignore}
        with contextlib.suppress(Error, OSError, asyncio.TimeoutError):
            if urls:
                connecting = nats.connect(urls, allow_reconnect=False, **options)
                return Plain(name, await asyncio.wait_for(connecting, 2))
        return None

    @contextlib.asynccontextmanager
    async def publishers(self) -> AsyncIterator[None]:
        """Clients keep publishing, whatever the plans say about streams in files."""

        async def keep_publishing() -> None:
            while self.busy_streams:
                await asyncio.sleep(PUBLISH_PAUSE_SECONDS)
                await self.publish_round()

        self.busy_streams = set(self.published)
        await self.publish_round()
        task = asyncio.create_task(keep_publishing())
        try:
            yield
        finally:
            self.busy_streams.clear()
            await task

    async def stop_publishers_of_memory(self) -> None:
        async with self.publishing:
            self.busy_streams = {s for s in self.busy_streams if "memory" not in s}


async def ignore(_error: Exception) -> None:
    pass


async def consume(shop: Plain, stream: str, consumer: str) -> int:
    """Acknowledges the next message, and returns its sequence."""

    async def probe() -> int:
        subscription = await shop.client.subscribe(shop.client.new_inbox())
        try:
            await shop.client.publish(
                f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}",
                json.dumps({"batch": 1, "expires": 3 * 10**9}).encode(),
                reply=subscription.subject,
            )
            message = await subscription.next_msg(5)
        finally:
            await subscription.unsubscribe()
        assert message.reply, f"{stream}/{consumer} delivers nothing"
        await message.ack_sync(5)
        return int(message.metadata.sequence.stream)

    return await until(probe, 30)
