"""Starts the servers of a disaster, and breaks them."""

import asyncio
import contextlib
import time
from pathlib import Path

import nats
from nats.errors import Error

from lifeboat_tests.disasters.draw import Disaster, Fate
from lifeboat_tests.disasters.ledger import Ledger
from lifeboat_tests.disasters.publishers import Publishers
from lifeboat_tests.server import VERSION, Server, reserve_port
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

SMALL_STORE, LARGE_STORE = 1_000_000, 1_000_000_000
# A leader without a quorum steps down within this time.
STEP_DOWN_SECONDS = 22


class Site(Servers):
    def __init__(self, path: Path, disaster: Disaster, version: str = VERSION) -> None:
        super().__init__(path, len(disaster.fates), accounts=("shop",), version=version)
        self.disaster, self.version = disaster, version
        self.fates = dict(zip(self.nodes, disaster.fates))
        self.paused: set[str] = set()
        self.ledger = Ledger()
        self.publishers = Publishers(self.ledger, lambda: self.try_login("shop"))
        if len(self.nodes) == 6:
            self.clusters = dict(zip(self.nodes, ["east"] * 3 + ["west"] * 3))

    def nodes_with(self, *fates: Fate) -> list[str]:
        return [node for node, fate in self.fates.items() if fate in fates]

    def environment(self) -> dict[str, str]:
        """Progress bars would make `operator.log` unreadable."""
        return super().environment() | {"TERM": "dumb"}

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

    async def form_cluster(self) -> None:
        try:
            await self.start()
        except AssertionError:
            # In a new cluster of 2.10, a member sometimes does not become current.
            await self.rebuild()

    async def fill(self, node: str) -> None:
        """Publishes to a stream on this server until the server rejects a message."""
        shop, stream = await self.login("shop"), f"ballast_{node}"
        await shop.create(stream, placement={"tags": [node]})
        await shop.publish(stream, 1)
        await shop.publish_until_rejected(stream)

    async def strike(self) -> None:
        self.ledger.failed_at = time.time()
        for node in self.nodes_with(Fate.FULL):
            await self.fill(node)
        for node in self.nodes_with(Fate.SLOW):
            self.processes[node].pause()
            self.paused.add(node)
        for node in self.nodes_with(Fate.STOPPED):
            self.kill(node)
        for node in self.nodes_with(Fate.LOST, Fate.EMPTY, Fate.WIPED):
            self.kill(node, wipe=".")
        await asyncio.gather(*map(self.start_working, self.nodes_with(Fate.WIPED)))
        if len(self.nodes) > 1:
            await asyncio.sleep(STEP_DOWN_SECONDS)
        for node in self.nodes_with(Fate.EMPTY):
            await self.start_working(node)
            await asyncio.sleep(5)

    async def try_login(self, name: str) -> Plain | None:
        urls = [self.processes[node].url for node in self.awake_nodes()]
        options = {"user": name, "password": f"secret-{name}", "error_cb": ignore}
        with contextlib.suppress(Error, OSError, TimeoutError):
            if urls:
                connecting = nats.connect(urls, allow_reconnect=False, **options)
                return Plain(name, await asyncio.wait_for(connecting, 2))
        return None


async def ignore(_error: Exception) -> None:
    pass
