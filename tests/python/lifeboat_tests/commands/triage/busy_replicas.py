"""A busy stream does not hide a replica that lacks its oldest messages."""

import asyncio
from pathlib import Path

from lifeboat_tests.advice.fixtures import shop_servers, start
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import Plain, until

MESSAGES = 400


async def publish_slowly(shop: Plain) -> None:
    while True:
        await shop.publish("ORDERS", 1)
        await asyncio.sleep(0.3)


@slow
async def replica_without_the_backlog_is_reported_on_three_nodes(path: Path) -> None:
    async def expect_current_followers() -> list[str]:
        followers = (await shop.api("STREAM.INFO.ORDERS"))["cluster"]["replicas"]
        assert all(peer["current"] and not peer.get("lag") for peer in followers)
        return [peer["name"] for peer in followers]

    async with shop_servers(path, "2.15.1", nodes=3) as servers:
        shop = await start(servers)
        # With this size, a block has about 130 messages. Each new message evicts one.
        limits = {"max_msgs": MESSAGES, "max_bytes": 120_000}
        await shop.create("ORDERS", num_replicas=3, **limits)
        for _ in range(MESSAGES):
            await shop.client.request("ORDERS.x", bytes(200), timeout=10)
        node = (await until(expect_current_followers))[0]

        servers.processes[node].stop()
        [blocks] = (path / node).glob("jetstream/*/streams/ORDERS/msgs")
        (blocks / "1.blk").unlink()
        (blocks / "index.db").unlink()
        servers.start_node(node)
        shop = await servers.login("shop")
        await until(expect_current_followers)

        async with asyncio.TaskGroup() as group:
            publisher = group.create_task(publish_slowly(shop))
            triage = f"triage --allow no-backups {servers.logins()}"
            await servers.expect(10, triage, f"different histories: {node} has")
            audit = "audit --context shop --sys-context sys"
            await servers.expect(10, audit, f"its replica on {node} has")
            publisher.cancel()
