"""A recovery takes from a mirror what its upstream has lost, and says what it can't know."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import SHOP, add_worker, consume, start
from lifeboat_tests.commands.keep_newer.tallies import KEEP_NEWER, publish
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage_apply.tallies import Row, attend, last_table
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

NOTHING = "none that a backup or disk has"


async def create_mirrored(shop: Plain, count: int) -> list[str]:
    await shop.create("ORDERS")
    await shop.create("COPY", mirror={"name": "ORDERS"})
    payloads = await publish(shop, "ORDERS", count)
    await shop.wait_for("COPY", payloads)
    return payloads


async def create_again(shop: Plain, count: int) -> list[str]:
    await shop.api("STREAM.DELETE.ORDERS")
    await shop.create("ORDERS")
    return await publish(shop, "ORDERS", count)


@slow
async def mirror_is_the_only_source_without_a_backup(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("OTHER")
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        payloads = await create_mirrored(shop, 20) + await create_again(shop, 3)

        code, output = await attend(servers)
        assert (code, last_table(output)["ORDERS"]) == (0, Row(20, 3, NOTHING)), output
        assert await shop.read("ORDERS") == payloads
        await shop.wait_for("COPY", payloads)


@slow
async def mirror_that_is_ahead_gives_its_messages_back(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        payloads = await create_mirrored(shop, 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        payloads += await publish(shop, "ORDERS", 5)
        await shop.wait_for("COPY", payloads)
        payloads += await create_again(shop, 8)

        code, output = await attend(servers)
        assert (code, last_table(output)["ORDERS"]) == (0, Row(25, 8, NOTHING)), output
        assert await shop.read("ORDERS") == payloads
        await shop.wait_for("COPY", payloads)


async def mirror_has_a_message_that_a_salvage_lacks(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        payloads = await create_mirrored(shop, 20)
        block = path / "n1/jetstream/shop/streams/ORDERS/msgs/1.blk"
        damaged = payloads[9].encode()

        async def is_on_disk() -> None:
            assert payloads[-1].encode() in block.read_bytes()

        await until(is_on_disk)
        (await servers.run("cp -a n1/jetstream disk")).expect(0)
        copy = path / "disk" / block.relative_to(path / "n1/jetstream")
        copy.write_bytes(copy.read_bytes().replace(damaged, damaged.upper()[::-1]))
        await servers.expect(12, "salvage disk --out saved")
        await shop.api("STREAM.PURGE.ORDERS")

        restore = f"restore stream saved/shop/ORDERS {KEEP_NEWER} {SHOP} --json"
        [row] = (await servers.expect(12, restore)).json["tally"]
        [lack] = row["missing"]
        assert (lack["source_stream"], lack["first_sequence"]) == ("COPY", 10), row
        (await servers.run(f"env {lack['command']}")).expect(0)
        assert sorted(await shop.read("ORDERS")) == sorted(payloads)


async def stream_that_sources_it_is_named(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("ALL", sources=[{"name": "ORDERS"}])
        await shop.wait_for("ALL", await publish(shop, "ORDERS", 20))
        await servers.expect(0, f"backup account b {SHOP}")
        await shop.api("STREAM.PURGE.ORDERS")
        restore = f"lifeboat restore account b {KEEP_NEWER} {SHOP}"
        restore += " --include ORDERS --allow harmed-copies"
        assert "ORDERS was not compared with ALL" in (await servers.run(restore)).stdout


async def jobs_of_a_hanging_worker_come_back(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        jobs = await publish(shop, "JOBS", 50)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await consume(shop, "JOBS", 10)
        worker = await shop.client.jetstream().pull_subscribe_bind("worker", "JOBS")
        assert len(await worker.fetch(15, timeout=10)) == 15
        await shop.api("STREAM.PURGE.JOBS")

        _, output = await attend(servers)
        assert await shop.read("JOBS") == jobs, output
