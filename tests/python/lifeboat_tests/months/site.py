"""A cluster of three nodes with MQTT, which can restart and upgrade while it works."""

import asyncio
from pathlib import Path

import nats

from lifeboat_tests.server import find_server, reserve_port
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

VERSIONS = ["2.10.26", "2.11.11", "2.12.8", "2.14.6", "2.15.1"]


class Site(Servers):
    def __init__(self, path: Path, version: str) -> None:
        super().__init__(path, 3, accounts=("shop",), version=version)
        self.version = version
        self.mqtt_ports = {node: reserve_port(self) for node in self.nodes}

    def has_version(self, version: str) -> bool:
        return VERSIONS.index(self.version) >= VERSIONS.index(version)

    def start_node(self, node: str) -> None:
        listen = f"127.0.0.1:{self.mqtt_ports[node]}"
        self.extra_config = {"mqtt": {"listen": listen, "stream_replicas": 3}}
        self.processes[node].binary = find_server(self.version)
        super().start_node(node)

    async def connect(self, name: str) -> Plain:
        """Unlike a login, this client reconnects."""

        async def ignore(_error: Exception) -> None:
            pass

        client = await nats.connect(
            self.urls,
            user=name,
            password=f"secret-{name}",
            error_cb=ignore,
            reconnect_time_wait=0.2,
            max_reconnect_attempts=-1,
        )
        self.push_async_callback(client.close)
        return Plain(name, client)

    async def restart(self, node: str) -> None:
        await asyncio.to_thread(self.processes[node].stop)
        self.start_node(node)
        await asyncio.to_thread(self.processes[node].wait_until_ready)
        await self.settle()

    async def upgrade(self) -> None:
        """On the newest version, this is a rolling restart."""
        self.version = VERSIONS[
            min(VERSIONS.index(self.version) + 1, len(VERSIONS) - 1)
        ]
        for node in self.nodes:
            await self.restart(node)

    async def settle(self) -> None:
        """Waits until each stream and consumer has a leader and current followers."""

        async def probe() -> None:
            await asyncio.sleep(0.3)
            streams = await shop.request("$JS.API.STREAM.LIST")
            assert "error" not in streams and not streams.get("missing"), streams
            assets = list(streams["streams"] or [])
            sizes = {
                row["config"]["name"]: row["config"]["num_replicas"] for row in assets
            }
            for stream in streams["streams"] or []:
                if stream["state"]["consumer_count"]:
                    consumers = await shop.request(
                        f"$JS.API.CONSUMER.LIST.{stream['config']['name']}"
                    )
                    assert "error" not in consumers and not consumers.get("missing")
                    assets += consumers["consumers"]
            for asset in assets:
                group = asset.get("cluster", {})
                followers = group.get("replicas", [])
                assert group.get("leader"), asset
                config = asset["config"]
                inherited = (
                    sizes[asset["stream_name"]] if "durable_name" in config else 1
                )
                assert len(followers) >= (config["num_replicas"] or inherited) - 1, (
                    asset
                )
                assert all(peer["current"] for peer in followers), asset
                links = asset.get("sources", []) + [asset.get("mirror")]
                assert all(
                    0 <= link["active"] < 2e9 and not link["lag"]
                    for link in links
                    if link
                ), asset

        shop = await self.login("shop")
        await until(probe, 120)
        await shop.client.close()
