"""Leaf nodes: restores to a standalone one, and backups of its hub."""

import asyncio
import json
from pathlib import Path

import nats

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accidents import AUDIT, OLD_VERSION, Writer
from lifeboat_tests.server import VERSION, Server, reserve_port
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.link import Link, add_context
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

STREAMS = [f"S{number:02}" for number in range(24)]


async def start_hub(servers: Servers) -> int:
    """Returns the port for leaf nodes."""
    port = reserve_port(servers)
    servers.extra_config = {"leafnodes": {"listen": f"127.0.0.1:{port}"}}
    await servers.start()
    return port


async def start_edge(
    servers: Servers, name: str, hub_port: int, extra: Json, version: str = VERSION
) -> Plain:
    """Starts a leaf node of `shop` with its own JetStream, and adds a context for it."""
    edge = Server(servers, servers.directory, name, version)
    remote = {"url": f"nats://shop:secret-shop@127.0.0.1:{hub_port}"}
    store = {"store_dir": str(servers.directory / name), **extra.get("jetstream", {})}
    config = {"server_name": name, "leafnodes": {"remotes": [remote]}}
    edge.configure(config | extra | {"jetstream": store})
    edge.start()
    await asyncio.to_thread(edge.wait_until_ready)
    servers.write(f"nats/context/{name}.json", json.dumps({"url": edge.url}))
    client = await nats.connect(edge.url)
    servers.push_async_callback(client.close)
    return Plain(name, client)


async def wait_for_leaf(shop: Plain, server: str) -> None:
    async def probe() -> None:
        report = await shop.request(
            "$SYS.REQ.ACCOUNT.PING.STATZ", {"server_name": server}
        )
        assert any(row["leafnodes"] for row in report["data"]["account_statz"])

    await until(probe)


async def back_up_small_streams(servers: Servers) -> Plain:
    shop = await servers.login("shop")
    for stream in STREAMS:
        await shop.create(stream)
        await shop.publish(stream, 2)
    await servers.expect(0, "backup account saved --context shop")
    return shop


def count_parallel_restores(log: Path) -> int:
    running = most = 0
    for line in log.read_text().splitlines():
        running += ("Starting restore" in line) - ("Completed restore" in line)
        most = max(most, running)
    return most


async def restore_to_edge(path: Path, extra: Json, version: str = VERSION) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        port = await start_hub(servers)
        await back_up_small_streams(servers)
        edge = await start_edge(servers, "edge", port, extra, version)
        restore = "restore account saved --context edge --allow other-account"
        restored = await servers.expect(0, restore)
        assert await edge.streams() == STREAMS
        assert count_parallel_restores(path / "edge.log") == 1
        assert "in cluster" not in restored.stdout + restored.stderr, restored


async def standalone_leaf_node_gets_one_upload_at_a_time(path: Path) -> None:
    await restore_to_edge(path, {})


@slow
async def standalone_server_with_a_cluster_name_gets_one_upload(path: Path) -> None:
    await restore_to_edge(path, {"cluster": {"name": "stores"}})


@slow
async def old_standalone_leaf_node_gets_one_upload_at_a_time(path: Path) -> None:
    await restore_to_edge(path, {}, OLD_VERSION)


@slow
async def server_named_like_its_cluster_is_not_standalone(path: Path) -> None:
    async with Servers(path, 3, accounts=("shop",)) as servers:
        routes = [f"nats://127.0.0.1:{port}" for port in servers.routes.values()]
        for node, port in servers.routes.items():
            cluster = {"name": "n1", "listen": f"127.0.0.1:{port}", "routes": routes}
            servers.extra_config = {"cluster": cluster | {"no_advertise": True}}
            servers.start_node(node)
        shop = await servers.login("shop")
        await shop.create("ORDERS", num_replicas=3)
        await shop.publish("ORDERS", 5)
        add_context(servers, "first", "shop", servers.processes["n1"].port)
        await servers.expect(0, "backup stream ORDERS saved --context first")
        await shop.api("STREAM.DELETE.ORDERS")
        await servers.expect(0, "restore stream saved --context first")
        assert (await shop.api("STREAM.INFO.ORDERS"))["config"]["num_replicas"] == 3


async def expect_no_subscription(shop: Plain) -> None:
    async def probe() -> None:
        body = {"subscriptions": True, "server_name": "n1"}
        listed = await shop.request("$SYS.REQ.ACCOUNT.PING.CONNZ", body)
        assert AUDIT not in json.dumps(listed)

    # Without a request of the leaf node, and well before a check once a minute.
    await until(probe, 30)


async def purge_on_a_late_edge(path: Path, extra: Json) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        port = await start_hub(servers)
        shop = await servers.login("shop")
        await shop.create("ORDERS", max_msgs=10)
        await shop.publish("ORDERS", 10)
        writer = await Writer(servers).start()
        edge = await start_edge(servers, "edge", port, extra)
        await edge.create("ORDERS", subjects=["edge.>"])
        # These purges surround the moment at which the leaf node connects.
        for _ in range(50):
            await edge.publish("edge", 1)
            await edge.api("STREAM.PURGE.ORDERS")
        await wait_for_leaf(shop, "n1")
        await shop.publish("ORDERS", 5)
        await writer.wait_for("point 2 ")
        await writer.stop()
        listed = await servers.expect(0, "repo list --repo repo")
        assert "purged" not in listed.stdout, listed
        await servers.expect(0, "audit --repo repo --context shop")


@slow
async def purge_in_another_domain_is_not_recorded(path: Path) -> None:
    await purge_on_a_late_edge(path, {"jetstream": {"domain": "edge"}})


@slow
async def purge_on_a_leaf_node_without_a_domain_is_not_recorded(path: Path) -> None:
    await purge_on_a_late_edge(path, {})


async def leaf_node_that_connects_later_ends_the_subscription(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        port = await start_hub(servers)
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        writer = await Writer(servers).start()
        await start_edge(servers, "edge", port, {})
        await expect_no_subscription(shop)
        await writer.wait_for("leaf connections")


@slow
async def leaf_node_of_a_distant_server_is_noticed(path: Path) -> None:
    async with Servers(path, 2, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        relay = await Link(servers.routes["n1"], round_trip=0.6).listen()
        servers.callback(relay.close)
        route = f"nats://127.0.0.1:{relay.sockets[0].getsockname()[1]}"
        far, port = Server(servers, path, "far"), reserve_port(servers)
        far.configure(
            {
                "server_name": "far",
                "cluster": {"name": "c", "listen": "127.0.0.1:-1", "routes": [route]},
                "leafnodes": {"listen": f"127.0.0.1:{port}"},
                "system_account": "sys",
                "accounts": {
                    name: {"users": servers.account_config(name)["users"]}
                    for name in servers.keys
                },
            }
        )
        far.start()
        await start_edge(servers, "edge", port, {})
        await wait_for_leaf(shop, "far")
        add_context(servers, "first", "shop", servers.processes["n1"].port)
        writer = await Writer(servers).start("--context first")
        await writer.wait_for("leaf connections")
        await expect_no_subscription(shop)
