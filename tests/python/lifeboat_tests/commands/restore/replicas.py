"""A restored stream is the same stream, whichever of its replicas leads."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import expect_messages, shop_servers, start, update
from lifeboat_tests.commands.keep_newer.tallies import publish
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.proxy import BAD_REQUEST, Proxy, Request

NEWEST = "2.15.1"
PUBLISHED: dict[str, Json] = {
    "FILE": {"compression": "s2", "allow_msg_ttl": True, "max_bytes": 1 << 20},
    "MEMORY": {"storage": "memory"},
    "JOBS": {"retention": "workqueue", "placement": {"cluster": "c"}},
    "SEALED": {},
}
STREAMS: dict[str, Json] = PUBLISHED | {
    "MIRROR": {"mirror": {"name": "FILE"}},
    "SOURCE": {"sources": [{"name": "FILE", "opt_start_time": "2020-01-01T00:00:00Z"}]},
}


async def elect(shop: Plain, stream: str, node: str) -> Json:
    """Returns the state of the stream from its new leader."""

    async def probe() -> Json:
        info = await shop.api(f"STREAM.INFO.{stream}")
        leader = info["cluster"].get("leader")
        if leader not in (node, None):
            body = {"placement": {"preferred": node}}
            await shop.request(f"$JS.API.STREAM.LEADER.STEPDOWN.{stream}", body)
        assert leader == node, info
        return info

    return await until(probe)


async def creation_times(shop: Plain, stream: str, nodes: list[str]) -> set[str]:
    return {(await elect(shop, stream, node))["created"] for node in nodes}


@slow
async def replicas_agree_on_their_creation_on_three_nodes(path: Path) -> None:
    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop = await start(servers)
        for stream, config in STREAMS.items():
            await shop.create(stream, num_replicas=3, **config)
        payloads = {stream: await shop.publish(stream, 5) for stream in PUBLISHED}
        for copy in ("MIRROR", "SOURCE"):
            payloads[copy] = payloads["FILE"]
            await shop.wait_for(copy, payloads[copy])
        await update(shop, "SEALED", sealed=True)
        sealed = (await shop.api("STREAM.INFO.SEALED"))["config"]
        # A point after the first has the configuration that the leader reports.
        for _ in range(2):
            payloads["MEMORY"] += await shop.publish("MEMORY", 1)
            await servers.expect(0, "backup account --repo r --context shop")
        for stream in STREAMS:
            await shop.api(f"STREAM.DELETE.{stream}")

        await servers.expect(0, "restore account --repo r --context shop")
        assert (await shop.api("STREAM.INFO.SEALED"))["config"] == sealed
        for stream in STREAMS:
            assert len(await creation_times(shop, stream, servers.nodes)) == 1, stream
            assert await shop.read(stream) == payloads[stream]


async def source_copies_nothing_twice_on_three_nodes(path: Path) -> None:
    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        await shop.create("ALL", num_replicas=3, sources=[{"name": "ORDERS"}])
        payloads = await publish(shop, "ORDERS", 10)
        await shop.wait_for("ALL", payloads)
        await servers.expect(0, "backup account b --context shop")
        for stream in ("ALL", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{stream}")

        await servers.expect(0, "restore account b --context shop")
        for node in servers.nodes:
            await elect(shop, "ORDERS", node)
            await elect(shop, "ALL", node)
            payloads += await shop.publish("ORDERS", 1)
            await expect_messages(shop, "ALL", payloads)


@slow
async def replica_with_another_creation_time_is_named_on_three_nodes(
    path: Path,
) -> None:
    async def reject_declaration(request: Request) -> Json | None:
        return BAD_REQUEST if request.subject.endswith("CREATE.ORDERS") else None

    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        proxy.rule = reject_declaration
        await shop.create("ORDERS", num_replicas=3)
        payloads = await shop.publish("ORDERS", 5)
        await servers.expect(0, "backup stream ORDERS b --context shop")
        await shop.api("STREAM.DELETE.ORDERS")

        restore = "restore stream b --context proxy"
        result = await servers.expect(12, restore, "unequal-replicas")
        assert await shop.read("ORDERS") == payloads
        assert len(await creation_times(shop, "ORDERS", servers.nodes)) == 2

        output = " ".join((result.stdout + result.stderr).split())
        [node] = [node for node in servers.nodes if f"restart {node} " in output]
        servers.kill(node)
        servers.start_node(node)
        shop = await servers.login("shop")
        assert len(await creation_times(shop, "ORDERS", servers.nodes)) == 1


class EarlyClient:
    """Creates the consumer `billing` during the next uploads of ORDERS."""

    def __init__(self, shop: Plain) -> None:
        self.shop = shop
        self.uploads = 0
        config = {"durable_name": "billing", "ack_policy": "explicit"}
        self.consumer: Json = {"stream_name": "ORDERS", "config": config}

    async def __call__(self, request: Request) -> None:
        if request.subject.endswith("STREAM.CREATE.ORDERS") and self.uploads:
            self.uploads -= 1
            subject = "$JS.API.CONSUMER.CREATE.ORDERS.billing"
            body = json.dumps(self.consumer).encode()
            await self.shop.client.publish(subject, body, reply="_INBOX.unread")
            await until(self.expect_assignment)

    async def expect_assignment(self) -> None:
        listing = await self.shop.api("CONSUMER.NAMES.ORDERS")
        assert listing["consumers"] == ["billing"]


@slow
async def early_consumer_of_a_client_resets_no_position_on_three_nodes(
    path: Path,
) -> None:
    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        proxy.rule = client = EarlyClient(shop)
        await shop.create("ORDERS", num_replicas=3)
        await shop.api("CONSUMER.CREATE.ORDERS.billing", client.consumer)
        payloads = await shop.publish("ORDERS", 5)
        worker = await shop.client.jetstream().pull_subscribe_bind("billing", "ORDERS")
        for _ in range(3):
            [delivery] = await worker.fetch(1, timeout=10)
            await delivery.ack_sync(timeout=10)
        await servers.expect(0, "backup stream ORDERS b --context shop")
        restore = "restore stream b --context proxy"

        await shop.api("STREAM.DELETE.ORDERS")
        client.uploads = 1
        await servers.expect(0, restore, "has created consumer billing")
        [delivery] = await worker.fetch(1, timeout=10)
        assert delivery.data.decode() == payloads[3]

        await shop.api("STREAM.DELETE.ORDERS")
        client.uploads = 3
        await servers.expect(12, restore, "changed-consumer")
        assert await shop.read("ORDERS") == payloads
