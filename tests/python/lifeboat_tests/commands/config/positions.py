"""Saved positions and lists report what they can't vouch for."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
)
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

APPLY = f"config apply --positions saved {SHOP}"
UNVERIFIED = "unverified-position"


async def publish_heartbeats(shop: Plain) -> None:
    await shop.create("ORDERS")
    for _ in range(10):
        await shop.client.request("ORDERS.x", b"alive", 10)


async def start_with_saved_position(servers: Servers) -> Plain:
    """The worker had finished 8 of 10 equal messages, and is deleted."""
    shop = await start(servers)
    await publish_heartbeats(shop)
    await add_worker(shop, "ORDERS")
    await consume(shop, "ORDERS", 8)
    await servers.expect(0, f"config save --positions saved {SHOP}")
    await shop.api("CONSUMER.DELETE.ORDERS.worker")
    return shop


async def pending_messages(shop: Plain) -> int | None:
    return (await shop.api("CONSUMER.INFO.ORDERS.worker")).get("num_pending")


async def positions_are_verified_without_hidden_files(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start_with_saved_position(servers)
        for hidden in (path / "saved").glob(".*"):
            hidden.unlink()
        await servers.expect(0, f"{APPLY} --dry-run", "after sequence 8")

        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 10)
        await servers.expect(15, f"{APPLY} --allow {UNVERIFIED}", "has other messages")
        assert await pending_messages(shop) is None


async def recreated_stream_with_equal_payloads_gets_no_position(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start_with_saved_position(servers)
        await shop.api("STREAM.DELETE.ORDERS")
        await publish_heartbeats(shop)
        await servers.expect(15, f"{APPLY} --dry-run", "another time")
        await servers.expect(15, APPLY, "another time")
        assert await pending_messages(shop) is None


async def positions_of_version_1_need_their_evidence(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start_with_saved_position(servers)
        positions = path / "saved/positions.json"
        hidden = path / "saved/.lifeboat-witnesses.json"
        saved = json.loads(positions.read_text())["streams"]["ORDERS"]
        positions.write_text(json.dumps({"version": 3}))
        await servers.expect(16, APPLY, "upgrade Lifeboat")

        positions.write_text(json.dumps({"ORDERS": saved["consumers"]}))
        evidence = {"version": 1, "streams": {"ORDERS": saved["evidence"]}}
        hidden.write_text(json.dumps(evidence))
        await servers.expect(0, f"{APPLY} --dry-run", "after sequence 8")

        hidden.unlink()
        await servers.expect(0, f"config apply saved --dry-run {SHOP}")
        await servers.expect(15, APPLY, f"--allow {UNVERIFIED}")
        assert await pending_messages(shop) is None
        await servers.expect(0, f"{APPLY} --allow {UNVERIFIED}:ORDERS", "allowed:")
        assert await pending_messages(shop) == 2


async def missing_page_of_a_list_is_incomplete(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        await servers.start()
        for offset, code in ((0, 12), (1, 0)):
            streams = [{"config": {"name": f"S{offset}"}}]
            page = {"total": 2, "offset": offset, "streams": streams}
            servers.write(f"pages/{offset}.json", json.dumps(page))
            await servers.expect(code, f"config apply pages --dry-run {SHOP}")
