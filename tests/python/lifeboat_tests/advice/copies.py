"""Follows the remedies for mirrors and sources whose upstream goes back."""

import json
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    expect_messages,
    find_number,
    shop_servers,
    start,
    two_domains,
    update,
)
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

REPLACE = f"restore stream b --if-exists replace {SHOP}"
HARM = f"{REPLACE} --allow harmed-copies"
ORDERS: Json = {"name": "ORDERS"}
# A longer window would hide the messages that a source copies twice.
NO_WINDOW = 10**8


async def outgrow_backup(servers: Servers, shop: Plain, **copy: object) -> list[str]:
    """ORDERS and COPY get eight messages. The backup `b` of ORDERS has the first five."""
    await shop.create("ORDERS")
    await shop.create("COPY", **copy)
    payloads = await shop.publish("ORDERS", 5)
    await servers.expect(0, f"backup stream ORDERS b {SHOP}")
    payloads += await shop.publish("ORDERS", 3)
    await shop.wait_for("COPY", payloads)
    return payloads


async def mirror_that_is_ahead_is_saved_and_created_again(
    path: Path, version: str
) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await outgrow_backup(servers, shop, mirror=ORDERS)
        await servers.expect(15, REPLACE, "before the restore, back up the mirror")
        await servers.expect(0, f"backup stream COPY mirror {SHOP}")
        await servers.expect(0, HARM, "delete the mirror and create it again")
        await shop.api("STREAM.DELETE.COPY")
        await shop.create("COPY", mirror=ORDERS)
        await expect_messages(
            shop, "COPY", payloads[:5] + await shop.publish("ORDERS", 2)
        )
        await servers.expect(0, "cat mirror", *payloads)


async def source_gets_its_start_before_the_restore(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await outgrow_backup(
            servers, shop, sources=[ORDERS], duplicate_window=NO_WINDOW
        )
        plan = await servers.expect(15, REPLACE)
        first = find_number("set opt_start_seq of that source to ", plan)
        await update(shop, "COPY", sources=[ORDERS | {"opt_start_seq": first}])
        await servers.expect(0, REPLACE)
        await expect_messages(shop, "COPY", payloads + await shop.publish("ORDERS", 2))


async def source_in_another_domain_gets_its_start(path: Path, version: str) -> None:
    async with two_domains(path, version) as domains:
        west, east = await start(domains.west), await domains.connect_east()
        source = ORDERS | {"external": {"api": "$JS.east.API"}}
        await east.create("ORDERS")
        await west.create("COPY", sources=[source], duplicate_window=NO_WINDOW)
        payloads = await east.publish("ORDERS", 5)
        await domains.east.expect(0, f"backup stream ORDERS b {SHOP}")
        payloads += await east.publish("ORDERS", 3)
        await west.wait_for("COPY", payloads)
        await domains.east.expect(
            0,
            f"{REPLACE} --dry-run",
            "at most one after the last sequence of the backup",
        )
        await update(west, "COPY", sources=[source | {"opt_start_seq": 6}])
        await domains.east.expect(0, REPLACE)
        await expect_messages(west, "COPY", payloads + await east.publish("ORDERS", 4))


async def copy_of_another_history_is_saved_and_created_again(
    path: Path, version: str
) -> None:
    links: dict[str, Json] = {
        "MIRROR": {"mirror": ORDERS},
        "SOURCED": {"sources": [ORDERS]},
    }
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        saved = await shop.publish("ORDERS", 5)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        others = await shop.publish("ORDERS", 3)
        for copy, link in links.items():
            await shop.create(copy, **link)
            await shop.wait_for(copy, others)
        await servers.expect(
            12, REPLACE, "Back up the copy, delete it and create it again", *links
        )
        for copy, link in links.items():
            await servers.expect(0, f"backup stream {copy} {copy} {SHOP}")
            await shop.api(f"STREAM.DELETE.{copy}")
            await shop.create(copy, **link)
            await expect_messages(shop, copy, saved)
            await servers.expect(0, f"cat {copy}", *others)


async def source_is_restored_with_another_filter(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await outgrow_backup(servers, shop, sources=[ORDERS])
        await servers.expect(0, f"backup stream COPY copy {SHOP}")
        for stream in ("COPY", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{stream}")
        await shop.create("ORDERS")
        payloads += await shop.publish("ORDERS", 2)
        restore = f"restore stream copy {SHOP}"
        await servers.expect(
            12,
            f"{restore} --dry-run",
            "another filter_subject",
            "start at the first of those",
        )
        sources = [ORDERS | {"filter_subject": "ORDERS.>", "opt_start_seq": 1}]
        await servers.expect(0, f"{restore} --set 'sources={json.dumps(sources)}'")
        await expect_messages(shop, "COPY", payloads + await shop.publish("ORDERS", 2))


async def source_of_a_bucket_gets_other_transforms(path: Path, version: str) -> None:
    def source(*tails: str) -> Json:
        transforms = [
            {
                "src": f"ORDERS.{tail}",
                "dest": "COPY." + tail.replace("*", "{{wildcard(1)}}"),
            }
            for tail in tails
        ]
        return ORDERS | {"subject_transforms": transforms}

    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        payloads = await outgrow_backup(servers, shop, sources=[source(">")])
        restored = await servers.expect(0, HARM, "other subject_transforms")
        first = find_number("opt_start_seq ", restored)
        await update(
            shop, "COPY", sources=[source("*", "*.>") | {"opt_start_seq": first}]
        )
        await expect_messages(shop, "COPY", payloads + await shop.publish("ORDERS", 2))


async def holding_consumer_is_deleted_without_a_loss(path: Path, version: str) -> None:
    """The copy is full, so jobs still wait for it when it has connected. 2.12 would drop those."""
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", retention="interest")
        await add_worker(shop, "ORDERS")
        jobs = await shop.publish("ORDERS", 8)
        await shop.create("COPY", sources=[ORDERS], max_msgs=5, discard="new")
        await shop.wait_for("COPY", jobs[:5])
        await consume(shop, "ORDERS", 1)
        await servers.expect(0, f"backup stream COPY b {SHOP}")
        await servers.expect(
            15, REPLACE, "delete it only when the restored stream has copied the jobs"
        )
        await add_worker(shop, "ORDERS", "holder")
        await consume(shop, "ORDERS", 7)
        await servers.expect(0, REPLACE)
        await update(shop, "COPY", max_msgs=-1)
        await shop.wait_for("COPY", jobs)
        await shop.api("CONSUMER.DELETE.ORDERS.holder")
        assert await shop.read("COPY") == jobs


async def damaged_mirror_is_copied_and_created_again(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        payloads = await outgrow_backup(servers, await start(servers), mirror=ORDERS)
        await servers.expect(0, HARM)
        servers.stop()
        shop = await start(servers)
        await until(
            lambda: servers.expect(
                11, f"triage {servers.logins()}", "keep a copy of its disk, delete it"
            )
        )
        shutil.copytree(path / "n1", path / "disk")
        await shop.api("STREAM.DELETE.COPY")
        await shop.create("COPY", mirror=ORDERS)
        await expect_messages(
            shop, "COPY", payloads[:5] + await shop.publish("ORDERS", 2)
        )
        await servers.expect(0, "salvage disk --include COPY --out saved")
        await servers.expect(0, "cat saved/shop/COPY", *payloads)
