"""Cases of mirrors and sources whose upstream is a queue, or a mirror itself."""

from __future__ import annotations

import json
import re
from pathlib import Path

from advice import cases_of
from copies import ACCOUNTS
from fixtures import follow_triage
from jwts import Json
from moments import drain, start_with_queue
from plain import Plain, until
from rollbacks import LOGINS
from servers import Servers, upstream

JOBS = 5000


async def wait_end(client: Plain, stream: str, count: int) -> None:
    async def probe() -> None:
        state = (await client.api(f"STREAM.INFO.{stream}"))["state"]
        assert (state["messages"], state["last_seq"]) == (count, count), state

    await until(probe)


async def copies_far_ahead_of_their_consumers_follow_again(path: Path) -> None:
    """The queues are saved with a backlog, and their copies after they have taken it."""
    copies: dict[str, Json] = {
        "SOURCE": {"sources": [{"name": "TO_SOURCE"}]},
        "MIRROR": {"mirror": {"name": "TO_MIRROR"}},
    }

    async def restart_moving_copies(source: Path, target: Path) -> Plain:
        servers.stop()
        for name in copies:
            (source / name).rename(target / name)
        await servers.start()
        return await servers.login("shop")

    async def expect_flow(count: int) -> None:
        shop = await servers.login("shop")
        for name in copies:
            await shop.publish(f"TO_{name}", 1)
        for name in copies:
            await wait_end(shop, name, count)

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        for name, config in copies.items():
            await shop.create(f"TO_{name}", retention="workqueue")
            await shop.create(name, **config)
        await expect_flow(1)
        streams = path / "n1/jetstream/shop/streams"
        shop = await restart_moving_copies(streams, path)
        for queue in (f"TO_{name}" for name in copies):
            await shop.publish(queue, JOBS - 1)
            await servers.expect(0, f"backup stream {queue} b/{queue} --context shop")
        await servers.expect(0, f"backup system queues {servers.logins()}")
        shop = await restart_moving_copies(path, streams)
        for name in copies:
            await wait_end(shop, name, JOBS)
            await servers.expect(0, f"backup stream {name} b/{name} --context shop")
        await servers.rebuild()
        await servers.expect(0, "restore account b --context shop")
        await expect_flow(JOBS + 1)

        await servers.rebuild()
        await servers.expect(0, "restore stream b/TO_SOURCE --context shop")
        result = await servers.expect(12, "restore stream b/SOURCE --context shop")
        triage = "lifeboat triage --sys-context sys"

        async def probe() -> None:
            (await servers.run(triage)).expect(11, "wait for SOURCE, which takes none")

        await until(probe)
        resume = f"restore system queues --resume --include shop/TO_SOURCE {servers.logins()}"
        await servers.expect(12, resume, "can stop receiving messages")
        remedy = re.search(r"send (\{.*\}) to (\S+)", result.stderr)
        assert remedy, result
        await (await servers.login("shop")).request(remedy[2], json.loads(remedy[1]))
        # This copy survives the restore of its upstream.
        await servers.expect(0, "restore stream b/MIRROR --context shop")
        await servers.expect(0, "restore stream b/TO_MIRROR --context shop")
        await expect_flow(JOBS + 1)


async def lost_middle_of_a_chain_costs_no_later_mirror(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await shop.create("MIDDLE", mirror={"name": "ORDERS"})
        await billing.create("END", mirror=upstream("billing", "shop", "MIDDLE"))
        await billing.wait_for("END", await shop.publish("ORDERS", 10))
        await servers.expect(0, f"backup system b {servers.logins()}")
        await billing.wait_for("END", await shop.publish("ORDERS", 6))
        await shop.api("STREAM.DELETE.MIDDLE")
        result = (await servers.run(f"{LOGINS} --backups b")).expect(10).json
        assert cases_of(result)["billing/END"] == "healthy", result
        await follow_triage(servers, "--backups b --context shop --context billing")
        await billing.wait_for("END", await shop.publish("ORDERS", 2))
        assert await billing.read("END") == await shop.read("ORDERS")


async def queue_that_follows_its_restored_upstream_is_no_harm(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.12.8") as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        await servers.expect(0, f"backup system b {servers.logins()}")
        await drain(shop, (await shop.publish("ORDERS", 5))[-1])
        restore = f"restore system b --resume {servers.logins()}"
        await servers.expect(0, restore)
        await shop.api("STREAM.DELETE.ORDERS")
        for _ in range(2):
            await servers.expect(12, restore, "its position is unknown")
            await shop.publish("ORDERS", 1)


async def salvage_takes_no_position_from_an_older_backup(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        await servers.expect(0, "backup account b --context shop")
        await drain(shop, (await shop.publish("ORDERS", 5))[-1])
        servers.stop()
        await servers.expect(0, "salvage n1 b --out saved")
        await servers.rebuild()
        restore = "restore account saved/shop --context shop"
        await servers.expect(12, restore, "does not have the position of source")


async def restored_mirror_of_a_bucket_may_replace_all_values(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("KV", max_msgs_per_subject=1)
        await shop.create("COPY", mirror={"name": "KV"}, max_msgs_per_subject=1)
        await shop.wait_for("COPY", await shop.publish("KV", 1))
        await servers.expect(0, f"backup system b {servers.logins()}")
        await shop.api("STREAM.DELETE.COPY")
        payloads = await shop.publish("KV", 1)
        for _ in range(2):
            await servers.expect(0, f"restore system b --resume {servers.logins()}")
            await shop.wait_for("COPY", payloads)
        await servers.expect(0, f"triage --backups b {servers.logins()}")
