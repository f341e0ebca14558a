"""Repairs by hand end with the same tally as `triage --apply`."""

import asyncio
import os
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    expect_messages,
    shop_servers,
    start,
)
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

KEEP_NEWER = "--if-exists replace --keep-newer"


async def publish(shop: Plain, stream: str, count: int) -> list[str]:
    """Sends no message IDs, which the server would still know after a purge."""
    payloads = [os.urandom(8).hex() for _ in range(count)]
    for payload in payloads:
        await shop.client.jetstream().publish(f"{stream}.x", payload.encode())
    return payloads


def figures(row: Json) -> tuple[int, int, int]:
    missing = sum(lack["messages"] + lack["undecided"] for lack in row["missing"])
    return row["came_back"], row["kept"], missing


async def restore_names_the_tail_that_a_mirror_has(path: Path) -> None:
    for scope, backup in (("account", "b/shop"), ("system", "b")):
        async with Servers(path / scope, accounts=("shop",)) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            payloads = await publish(shop, "ORDERS", 20)
            await servers.expect(0, f"backup system b {servers.logins()}")
            await shop.create("COPY", mirror={"name": "ORDERS"})
            payloads += await publish(shop, "ORDERS", 5)
            await shop.wait_for("COPY", payloads)
            await shop.api("STREAM.PURGE.ORDERS")
            payloads += await publish(shop, "ORDERS", 3)

            login = servers.logins() if scope == "system" else SHOP
            restore = f"restore {scope} {backup} {KEEP_NEWER} {login} --json"
            [row] = (await servers.expect(12, restore)).json["tally"]
            assert figures(row) == (20, 3, 5), row
            assert row["missing"][0]["source_stream"] == "COPY", row

            remedy = await servers.run(f"env {row['missing'][0]['command']}")
            remedy.expect(0, "ORDERS          5    23  none that a backup or disk has")
            assert sorted(await shop.read("ORDERS")) == sorted(payloads)


async def republication_counts_its_selection_and_the_repeats(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        await add_worker(shop, "ORDERS", "other", filter_subject="ORDERS.other")
        payloads = await publish(shop, "ORDERS", 20)
        await consume(shop, "ORDERS", 6)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 5})

        republish = f"republish b --from 3 --to 10 {SHOP}"
        await servers.expect(
            0,
            republish,
            "ORDERS          8     5  none",
            "Consumer worker of ORDERS will receive 4 finished messages again.",
        )
        delivered = await consume(shop, "ORDERS", 13)
        assert len(set(delivered) & set(payloads[:6])) == 4
        again = await servers.expect(0, f"{republish} --json")
        assert figures(again.json["tally"][0]) == (0, 13, 0), again
        assert (
            "tally"
            not in (await servers.expect(0, f"{republish} --no-tally --json")).json
        )


async def jobs_that_a_worker_finishes_at_once_are_not_missing(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        for stream, repair in (
            ("JOBS", "republish JOBS"),
            ("MAILS", f"restore stream MAILS {KEEP_NEWER}"),
        ):
            await shop.create(stream, retention="workqueue")
            await add_worker(shop, stream)
            waiting = set(await publish(shop, stream, 40))
            await servers.expect(0, f"backup stream {stream} {stream} {SHOP}")
            await publish(shop, stream, 10)
            await shop.api(f"STREAM.PURGE.{stream}")

            worker = asyncio.create_task(finish(shop, stream, waiting))
            result = await servers.expect(0, f"{repair} {SHOP} --json")
            await worker
            [row] = result.json["tally"]
            assert (row["came_back"] + row["finished"], row["missing"]) == (40, []), row


async def finish(shop: Plain, stream: str, jobs: set[str]) -> None:
    """Works like a service, which keeps asking while its queue is replaced."""

    async def next_job() -> None:
        subject = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.worker"
        # A waiting pull takes the first job before the recovery counts it.
        request = b'{"batch":1,"expires":500000000}'
        await shop.client.publish(subject, request, inbox.subject)
        job = await inbox.next_msg(1)
        assert job.reply
        await job.ack_sync()
        jobs.discard(job.data.decode())

    inbox = await shop.client.subscribe(shop.client.new_inbox())
    while jobs:
        await until(next_job)


@slow
async def restored_copy_is_compared_with_its_upstream(path: Path) -> None:
    """The durable consumer of the source has passed what the backup lacks."""

    async def has_acknowledged() -> None:
        info = await shop.api("CONSUMER.INFO.ORDERS.feed")
        assert info["ack_floor"]["stream_seq"] == len(payloads), info

    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        feed = {"name": "feed", "deliver_subject": "_source.orders"}
        flow = {"ack_policy": "flow_control", "flow_control": True}
        config = feed | flow | {"durable_name": "feed", "idle_heartbeat": 10**9}
        body = {"stream_name": "ORDERS", "config": config}
        await shop.api("CONSUMER.CREATE.ORDERS.feed", body)
        await shop.create("ALL", sources=[{"name": "ORDERS", "consumer": feed}])
        payloads = await publish(shop, "ORDERS", 12)
        await shop.wait_for("ALL", payloads)
        await servers.expect(0, f"backup stream ALL b {SHOP}")
        payloads += await publish(shop, "ORDERS", 4)
        await until(has_acknowledged)
        await shop.api("STREAM.DELETE.ALL")

        restore = f"restore stream b {KEEP_NEWER} {SHOP} --json"
        [row] = (await servers.expect(0, restore)).json["tally"]
        assert figures(row) == (16, 0, 0), row
        await shop.api("STREAM.MSG.DELETE.ALL", {"seq": 14})
        [row] = (await servers.expect(0, restore)).json["tally"]
        assert figures(row) == (1, 15, 0), row
        await expect_messages(shop, "ALL", payloads)

        # A consumer that has another subscriber is not moved.
        await until(has_acknowledged)
        await shop.api("STREAM.DELETE.ALL")
        await shop.client.subscribe(feed["deliver_subject"])
        [row] = (await servers.expect(12, restore)).json["tally"]
        assert figures(row) == (12, 0, 4), row
        assert row["missing"][0]["source"] == "upstream", row


async def salvage_names_the_disk_that_a_preference_leaves_out(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        for disk, messages in ("old", 20), ("new", 3):
            shop = await start(servers)
            await shop.api("STREAM.DELETE.ORDERS")
            await shop.create("ORDERS")
            await publish(shop, "ORDERS", messages)
            servers.stop()
            shutil.copytree(path / "n1", path / disk)

        salvage = "salvage old new --prefer new --dry-run"
        await servers.expect(0, salvage, "shop/ORDERS          3     0  20, which old/")
        [row] = (await servers.expect(0, f"{salvage} --json")).json["tally"]
        assert figures(row) == (3, 0, 20), row


async def misspelled_pattern_of_a_backup_is_named(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        for stream in ("ORDERS", "KV_carts"):
            await shop.create(stream)
        for target in ("b", "--repo r"):
            backup = f"backup account {target} --include ORDERS --include carts {SHOP}"
            await servers.expect(
                12, backup, "`carts` matches nothing; did you mean `KV_carts`?"
            )


async def copies_of_renumbered_messages_are_not_missing(path: Path) -> None:
    async def begin(messages: int) -> list[str]:
        await shop.create("ORDERS")
        await shop.create("ALL", sources=[{"name": "ORDERS"}])
        payloads = await publish(shop, "ORDERS", messages)
        await shop.wait_for("ALL", payloads)
        return payloads

    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        payloads = await begin(20)
        await servers.expect(0, f"backup account b {SHOP}")
        for stream in ("ALL", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{stream}")
        payloads += await begin(3)

        restore = f"restore account b {KEEP_NEWER} {SHOP} --json"
        rows = (await servers.expect(0, restore)).json["tally"]
        assert [figures(row) for row in rows] == [(20, 3, 0)] * 2, rows
        await expect_messages(shop, "ALL", payloads)


async def position_from_before_a_wipe_skips_nothing(path: Path) -> None:
    """The consumer has the position of its backup, which can be a leftover."""
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        payloads = []
        for backup in ("old", "new"):
            await shop.api("STREAM.DELETE.ORDERS")
            await shop.create("ORDERS")
            await add_worker(shop, "ORDERS", ack_policy="all")
            payloads += await publish(shop, "ORDERS", 10)
            await consume(shop, "ORDERS", 4)
            await servers.expect(0, f"backup stream ORDERS {backup} {SHOP}")

        await servers.expect(0, f"restore stream old {KEEP_NEWER} {SHOP}")
        assert await consume(shop, "ORDERS", 16) == payloads[4:]
