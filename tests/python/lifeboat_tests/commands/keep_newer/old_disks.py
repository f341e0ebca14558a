"""Repairs after a disk was rolled back, and a purge that filters could hide."""

import shutil
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.buckets import contents
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers

KEEP_NEWER = "--if-exists replace --keep-newer --context shop"


async def copy_disk(servers: Servers, source: str, target: str) -> Plain:
    servers.stop()
    shutil.rmtree(servers.directory / target, ignore_errors=True)
    shutil.copytree(servers.directory / source, servers.directory / target)
    await servers.start()
    return await servers.login("shop")


@slow
async def mirror_that_follows_is_not_replaced_by_another_history(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        await shop.wait_for("COPY", await shop.publish("ORDERS", 10))
        shop = await copy_disk(servers, "n1", "old")
        await shop.wait_for("COPY", await shop.publish("ORDERS", 5))
        await servers.expect(0, "backup account b --context shop")
        shop = await copy_disk(servers, "old", "n1")
        await shop.wait_for("COPY", await shop.publish("ORDERS", 7))

        restore = f"restore stream b/COPY {KEEP_NEWER} --allow harmed-copies"
        await servers.expect(15, restore, "--allow unfitting-copy")
        assert await shop.read("COPY") == await shop.read("ORDERS")


async def outdated_values_of_an_old_disk_are_not_missed(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        carts = await shop.client.jetstream().create_key_value(bucket="carts")
        for key in "abc":
            await carts.put(key, b"old")
        shop = await copy_disk(servers, "n1", "old")
        carts = await shop.client.jetstream().key_value("carts")
        await carts.put("a", b"new")
        await carts.delete("b")
        await servers.expect(0, "backup account b --context shop")
        shop = await copy_disk(servers, "old", "n1")
        carts = await shop.client.jetstream().key_value("carts")
        await carts.put("d", b"later")

        await servers.expect(0, f"restore stream b/KV_carts {KEEP_NEWER}")
        values = await contents(shop.client.jetstream(), "carts")
        assert values == {"a": b"new", "c": b"old", "d": b"later"}


async def point_before_the_purge_of_a_filtered_queue_is_held(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        jetstream = shop.client.jetstream()
        await shop.create("MAIL", retention="workqueue")
        worker = await jetstream.pull_subscribe("MAIL.a", durable="a")
        await jetstream.pull_subscribe("MAIL.b", durable="b")
        for subject in ("MAIL.a", "MAIL.b") * 10:
            await jetstream.publish(subject, b"job")
        backup = "backup account --repo r --context shop"
        prune = "repo prune --repo r --keep 0s"

        await servers.expect(0, backup)
        for job in await worker.fetch(10, timeout=30):
            await job.ack_sync(30)
        await servers.expect(0, backup)
        await servers.expect(0, prune, "removed point 1")
        await shop.api("STREAM.PURGE.MAIL", {"filter": "MAIL.b"})
        await servers.expect(0, backup)
        await servers.expect(0, prune)
        saved = await servers.expect(0, "cat MAIL --repo r --at 2")
        assert len(saved.stdout.splitlines()) == 10
