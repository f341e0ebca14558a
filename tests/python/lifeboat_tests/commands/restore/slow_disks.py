"""A replacement leaves a stream, also if the server stores its messages slowly."""

import asyncio
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, shop_servers, start
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.proxy import Proxy, Request
from lifeboat_tests.support.servers import Servers

REPLACE = "restore stream b --if-exists replace --context proxy"
CHUNKS = "$JS.SNAPSHOT.RESTORE."
# The first bytes of a message archive, which no compression hides.
MESSAGE_ARCHIVE = b"NATSARC1"
# A server aborts a restore after five seconds without a chunk.
STALL_SECONDS = 6


async def fill_and_save(servers: Servers, count: int) -> tuple[Plain, list[str]]:
    """Only a message archive restores the position of this consumer."""
    shop = await start(servers)
    await shop.create("ORDERS")
    for _ in range(count):
        await shop.client.jetstream().publish("ORDERS.x", b"x")
    await add_worker(shop, "ORDERS", mem_storage=True, deliver_policy="new")
    waiting = (await shop.publish("ORDERS", 4))[2:]
    await consume(shop, "ORDERS", 2)
    await servers.expect(0, "backup stream ORDERS b --context shop")
    return shop, waiting


async def small_messages_are_sent_in_many_chunks(path: Path) -> None:
    chunks: list[bytes] = []

    async def record(request: Request) -> None:
        if request.subject.startswith(CHUNKS) and request.payload:
            chunks.append(request.payload)

    async with shop_servers(path, "2.15.1") as servers:
        servers.jetstream["sync_interval"] = "always"
        shop, waiting = await fill_and_save(servers, 320)
        proxy = Proxy(servers)
        proxy.rule = record
        await proxy.start("shop")

        await servers.expect(0, REPLACE)
        assert MESSAGE_ARCHIVE in b"".join(chunks) and len(chunks) >= 10, len(chunks)
        assert len(await shop.read("ORDERS")) == 324
        assert await consume(shop, "ORDERS", 2) == waiting


@slow
async def stream_returns_although_each_message_archive_stalls(path: Path) -> None:
    async def stall(request: Request) -> None:
        if request.subject.startswith(CHUNKS) and MESSAGE_ARCHIVE in request.payload:
            await asyncio.sleep(STALL_SECONDS)

    async with shop_servers(path, "2.15.1") as servers:
        shop, waiting = await fill_and_save(servers, 10)
        waiting += await shop.publish("ORDERS", 1)
        proxy = Proxy(servers)
        proxy.rule = stall
        await proxy.start("shop")

        result = await servers.run(f"lifeboat {REPLACE}")
        output = " ".join((result.stdout + result.stderr).split())
        assert result.code != 0 and "back in service" in output, result
        assert "its consumers in memory have file storage" in output, result
        assert await consume(shop, "ORDERS", 3) == waiting
