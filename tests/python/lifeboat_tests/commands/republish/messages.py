"""`republish` stores the saved message in the right stream, and removes no other one."""

import asyncio
import base64
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    shop_servers,
    start,
    two_domains,
)
from lifeboat_tests.commands.keep_newer.messages import VERSIONS, put, stored
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import until

REPUBLISH = f"republish b {SHOP}"


def schedule(year: int) -> dict[str, str]:
    at = f"@at {year}-01-01T00:00:00Z"
    return {"Nats_Schedule": at, "Nats_Schedule_Target": "PLANS.due"}


async def old_schedule_neither_replaces_nor_cancels_a_newer_one(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("PLANS", allow_msg_schedules=True)
        await put(shop, "PLANS.a", "fired", **schedule(2020))
        await put(shop, "PLANS.b", "replaced", **schedule(2090))

        async def expect_fired() -> None:
            assert await shop.read("PLANS") == ["replaced", "fired"]

        await until(expect_fired)
        await servers.expect(0, f"backup stream PLANS b {SHOP}")
        await shop.api("STREAM.PURGE.PLANS")
        for name in "ab":
            await put(shop, f"PLANS.{name}", name, **schedule(2091))

        await servers.expect(0, REPUBLISH, "1 message published")
        assert await shop.read("PLANS") == ["a", "b", "fired"]


async def largest_message_and_odd_header_bytes_come_back_once(path: Path) -> None:
    block = b"NATS/1.0\r\nZ:  caf\xe9\r\nN\xc3\xa4me: 1\r\nA: 2\r\n\r\n"
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", max_msg_size=1024)
        await shop.client.request("ORDERS.x", b"x" * 1024, 5)
        host, port = servers.urls[0].removeprefix("nats://").split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        login = b'{"user":"shop","pass":"secret-shop","headers":true,"verbose":false}'
        writer.write(b"CONNECT %s\r\n" % login)
        writer.write(b"HPUB ORDERS.x %d %d\r\n" % (len(block), len(block) + 3))
        writer.write(block + b"odd\r\nPING\r\n")
        await asyncio.wait_for(reader.readuntil(b"PONG"), 10)
        writer.close()
        await shop.wait_for("ORDERS", ["odd"])
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("STREAM.PURGE.ORDERS")

        await servers.expect(0, REPUBLISH, "2 messages published")
        await servers.expect(0, REPUBLISH, "0 messages published")
        assert await shop.read("ORDERS") == ["x" * 1024, "odd"]
        headers = base64.b64decode((await stored(shop, "ORDERS"))[1]["hdrs"])
        assert headers.startswith(block[:-2]), headers


async def message_that_would_not_be_stored_is_not_called_published(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="interest")
        await shop.create("SILENT", no_ack=True)
        await add_worker(shop, "JOBS")
        await put(shop, "JOBS.x", "job")
        await shop.client.publish("SILENT.x", b"event")
        await shop.wait_for("SILENT", ["event"])
        await servers.expect(0, f"backup account b {SHOP}")
        await shop.api("CONSUMER.DELETE.JOBS.worker")
        await shop.api("STREAM.PURGE.SILENT")

        await servers.expect(15, f"republish b/SILENT --dry-run {SHOP}", "no_ack")
        await servers.expect(12, f"republish b/JOBS {SHOP}", "would drop them")
        await servers.expect(12, f"restore consumer b/JOBS worker {SHOP}", "1 job")
        await servers.expect(0, f"republish b/JOBS {SHOP}")
        assert await shop.read("JOBS") == ["job"]


@slow
async def messages_reach_only_the_domain_of_their_stream(path: Path) -> None:
    async with two_domains(path, VERSIONS[1]) as domains:
        west, servers = await start(domains.west), domains.east
        east = await domains.start_east_alone()
        for shop in (east, west):
            await shop.client.jetstream().create_key_value(bucket="config")
            await shop.create("ORDERS")
        await put(east, "$KV.config.database", "east")
        await put(east, "ORDERS.x", "east")
        east = await domains.connect_east()
        await servers.expect(0, "backup account b --context east")
        for stream in ("KV_config", "ORDERS"):
            await east.api(f"STREAM.PURGE.{stream}")

        await servers.expect(0, "republish b/KV_config --context east")
        await servers.expect(15, "republish b/ORDERS --context east", "local stream")
        await west.api("STREAM.DELETE.ORDERS")
        await servers.expect(0, "republish b/ORDERS --context east")
        assert await east.read("KV_config") == await east.read("ORDERS") == ["east"]
        assert await west.read("KV_config") == []
