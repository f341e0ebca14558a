"""`triage --apply` after a server or an earlier recovery has stopped half way."""

import asyncio
import os
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, shop_servers, start
from lifeboat_tests.commands.keep_newer.tallies import publish
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage_apply.copies import (
    NEWEST,
    SOURCING,
    back_up,
    create_family,
    publish_to_all,
)
from lifeboat_tests.commands.triage_apply.questions import APPLY
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.terminal import terminal

LARGE_MESSAGES = 60


async def recover_damaged_block(path: Path, *copies: str) -> None:
    """The server reuses the sequences after its index, and the worker skips them."""
    async with shop_servers(path, "2.12.8") as servers:
        shop = await start(servers)
        await create_family(shop, dict.fromkeys(copies, SOURCING))
        await add_worker(shop, "ORDERS")
        await publish_to_all(shop, 100, *copies)
        await consume(shop, "ORDERS", 100)
        await back_up(servers)
        await publish_to_all(shop, 10, *copies)
        await consume(shop, "ORDERS", 10)
        # The server writes the states of consumers in the background.
        await asyncio.sleep(1)
        servers.kill()
        with (path / "n1/jetstream/shop/streams/ORDERS/msgs/1.blk").open(
            "r+b"
        ) as block:
            block.seek(1000)
            block.write(bytes(500))
        shop = await start(servers)
        newer = await publish(shop, "ORDERS", 15)
        received = await consume(shop, "ORDERS", 5)
        assert received == newer[10:], "the server has set the worker back"

        result = await servers.run(f"{APPLY} --yes {servers.logins()}")
        result.expect(0, "shop/ORDERS/worker")
        worker = await shop.api("CONSUMER.INFO.ORDERS.worker")
        waiting = worker["num_pending"] + worker["num_ack_pending"]
        received += await consume(shop, "ORDERS", waiting)
        assert set(received) >= set(newer), received
        assert waiting <= 25, worker


@slow
async def worker_gets_what_it_has_skipped_after_a_damaged_block(path: Path) -> None:
    await recover_damaged_block(path / "alone")
    await recover_damaged_block(path / "copied", "ALL")


@slow
async def recovery_that_is_killed_in_its_upload_continues(path: Path) -> None:
    async def is_empty() -> None:
        """The followers give up on the upload, and start an empty stream."""
        info = await shop.api("STREAM.INFO.ORDERS")
        assert info.get("state", {}).get("last_seq") == 0, info

    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        await add_worker(shop, "ORDERS")
        for _ in range(LARGE_MESSAGES):
            await shop.client.jetstream().publish("ORDERS.x", os.urandom(500_000), 30)
        await back_up(servers)
        await shop.api("STREAM.PURGE.ORDERS")
        await publish(shop, "ORDERS", 3)

        advisory = "$JS.EVENT.ADVISORY.STREAM.RESTORE_CREATE.ORDERS"
        uploads = await shop.client.subscribe(advisory)
        with terminal(servers, f"{APPLY} --yes {servers.logins()}") as session:
            await uploads.next_msg(60)
            session.kill()
        await until(is_empty)

        result = await servers.run(f"{APPLY} --yes {servers.logins()}")
        result.expect(0, "Continuing")
        await until(lambda: publish(shop, "ORDERS", 1))
        info = await shop.api("STREAM.INFO.ORDERS")
        assert info["state"]["messages"] == LARGE_MESSAGES + 4, info
