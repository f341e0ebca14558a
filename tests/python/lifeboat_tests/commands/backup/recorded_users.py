"""The user that a continuous backup records for a request."""

import asyncio
import json
from pathlib import Path

import nats

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accidents import OLD_VERSION, Writer
from lifeboat_tests.server import Server
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers


async def purge(servers: Servers, shop: Plain, context: str) -> str:
    """Returns the output of a backup that has seen the purge, and its points."""
    await shop.create("ORDERS")
    await shop.publish("ORDERS", 10)
    writer = await Writer(servers).start(f"--context {context}")
    await shop.api("STREAM.PURGE.ORDERS")
    await writer.wait_for("from 127.0.0.1")
    log = await writer.stop()
    points = servers.directory.glob("repo/points/*")
    return log + "".join(point.read_text() for point in points)


@slow
async def token_is_not_recorded_by_a_backup_with_another_login(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        server = Server(servers, path, "open", OLD_VERSION)
        server.configure({"jetstream": {"store_dir": str(path / "open")}})
        server.start()
        await asyncio.to_thread(server.wait_until_ready)
        client = await nats.connect(server.url, token="secret-1")
        servers.push_async_callback(client.close)
        servers.write("nats/context/open.json", json.dumps({"url": server.url}))
        assert "secret-1" not in await purge(servers, Plain("shop", client), "open")


async def user_of_an_operator_is_named_as_in_its_jwt(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        await servers.start()
        recorded = await purge(servers, await servers.login("shop"), "shop")
        assert "by the user backup from" in recorded, recorded
