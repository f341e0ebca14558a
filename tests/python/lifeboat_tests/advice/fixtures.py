"""Servers and requests that several cases need."""

import asyncio
import contextlib
import json
import re
from collections.abc import AsyncIterator
from pathlib import Path

from nats.aio.msg import Msg

from lifeboat_tests.server import reserve_port
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Result, Servers

SHOP = "--context shop"


def shop_servers(path: Path, version: str, nodes: int = 1) -> Servers:
    return Servers(path, nodes, accounts=("shop",), version=version)


async def start(servers: Servers) -> Plain:
    await servers.start()
    return await servers.login("shop")


async def update(shop: Plain, stream: str, **changes: object) -> None:
    config = (await shop.api(f"STREAM.INFO.{stream}"))["config"]
    assert await shop.api(f"STREAM.UPDATE.{stream}", config | changes)


async def consume(
    shop: Plain, stream: str, count: int, name: str = "worker"
) -> list[str]:
    """Acknowledges the next messages of a consumer, and returns their payloads."""
    inbox = await shop.client.subscribe(shop.client.new_inbox())

    async def pull() -> Msg:
        """A pull ends with the consumer's leader, so a client has to repeat it."""
        subject = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}"
        request = b'{"batch":1,"expires":4000000000}'
        await shop.client.publish(subject, request, inbox.subject)
        message = await inbox.next_msg(6)
        assert message.reply, message.headers
        return message

    payloads = []
    for _ in range(count):
        message = await until(pull, 30)
        await message.ack_sync(30)
        payloads.append(message.data.decode())
    return payloads


async def add_worker(
    shop: Plain, stream: str, name: str = "worker", **config: object
) -> None:
    config = {"durable_name": name, "ack_policy": "explicit"} | config
    body = {"stream_name": stream, "config": config}
    assert await shop.api(f"CONSUMER.CREATE.{stream}.{name}", body)


async def expect_messages(shop: Plain, stream: str, payloads: list[str]) -> None:
    async def probe() -> None:
        stored = await shop.read(stream)
        assert stored == payloads, (stream, stored, payloads)

    await until(probe)


class Domains:
    """Two servers with a domain each. `east` is a leaf node of `west`.

    Commands run in the directory of `east`. Its contexts `east` and `west` both connect
    to the server of `west`, and differ only in their domain.
    """

    def __init__(self, east: Servers, west: Servers) -> None:
        self.east, self.west = east, west
        self.address = f"127.0.0.1:{reserve_port(west)}"
        west.extra_config = {
            "server_name": "hub",
            "leafnodes": {"listen": self.address},
        }
        login = {"url": west.urls[0], "user": "shop", "password": "secret-shop"}
        for name, servers in {"east": east, "west": west}.items():
            servers.jetstream = {"domain": name}
            context = login | {"jetstream_domain": name}
            east.write(f"nats/context/{name}.json", json.dumps(context))

    async def start_east_alone(self) -> Plain:
        self.east.extra_config = {}
        return await start(self.east)

    async def connect_east(self) -> Plain:
        await asyncio.to_thread(self.east.stop)
        remote = {"url": f"nats://shop:secret-shop@{self.address}", "account": "shop"}
        self.east.extra_config = {"leafnodes": {"remotes": [remote]}}
        shop, hub = await start(self.east), await self.west.login("shop")
        await until(lambda: hub.request("$JS.east.API.INFO"))
        return shop


@contextlib.asynccontextmanager
async def two_domains(path: Path, version: str) -> AsyncIterator[Domains]:
    east, west = (shop_servers(path / name, version) for name in ("east", "west"))
    async with east, west:
        yield Domains(east, west)


def find_number(pattern: str, result: Result) -> int:
    """Returns the number that follows a text in the output."""
    found = re.search(rf"{pattern}(\d+)", result.stdout + result.stderr)
    assert found, result
    return int(found[1])
