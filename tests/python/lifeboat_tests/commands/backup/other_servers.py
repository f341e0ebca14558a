"""A continuous backup finds the other servers of its cluster."""

import asyncio
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accidents import Writer
from lifeboat_tests.support.link import Link, add_context
from lifeboat_tests.support.servers import Servers


class BreakableLink(Link):
    """A link whose connections can all be closed."""

    def __init__(self, server_port: int) -> None:
        super().__init__(server_port, round_trip=0)
        self.clients: list[asyncio.StreamWriter] = []

    async def open(self) -> str:
        self.listener = await self.listen()
        return f"127.0.0.1:{self.listener.sockets[0].getsockname()[1]}"

    async def relay(
        self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter
    ) -> None:
        self.clients.append(to_client)
        try:
            await super().relay(from_client, to_client)
        except OSError:
            to_client.close()

    def close(self) -> None:
        self.listener.close()
        for client in self.clients:
            client.close()


@slow
async def backup_leaves_a_server_whose_routes_have_closed(path: Path) -> None:
    async with Servers(path, 3, accounts=("shop",)) as servers:
        links = {node: BreakableLink(port) for node, port in servers.routes.items()}
        relayed = {node: await link.open() for node, link in links.items()}
        direct = {node: f"127.0.0.1:{port}" for node, port in servers.routes.items()}
        for node in servers.nodes:
            servers.callback(links[node].close)
            # Only n2 and n3 reach each other without a link.
            peers = relayed if node == "n1" else direct | {"n1": relayed["n1"]}
            routes = [f"nats://{peers[peer]}" for peer in peers if peer != node]
            cluster = {"name": "c", "listen": direct[node], "routes": routes}
            servers.extra_config = {"cluster": cluster | {"advertise": relayed[node]}}
            servers.start_node(node)
        servers.urls = [servers.processes["n2"].url]
        shop = await servers.login("shop")
        await shop.create("ORDERS", num_replicas=3)
        await shop.publish("ORDERS", 5)
        add_context(servers, "first", "shop", servers.processes["n1"].port)
        writer = await Writer(servers).start("--context first")

        for link in links.values():
            link.close()
        await shop.publish("ORDERS", 1)
        await writer.wait_for("point 2 ")
