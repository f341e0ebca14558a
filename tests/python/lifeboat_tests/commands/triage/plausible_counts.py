"""Losses that leave the counts of a stream plausible are found, and their repair ends."""

import json
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    add_worker,
    consume,
    expect_messages,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.commands.audit.acceptances import Place
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage_apply.tallies import attend
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers


async def purge_after_an_edit_of_the_limits_is_reported(path: Path) -> None:
    for is_repository in (False, True):
        async with Servers(path / str(is_repository), accounts=("shop",)) as servers:
            shop, place = await start(servers), Place(servers, is_repository)
            await shop.create("ORDERS", max_bytes=10**9)
            await shop.create("RING", max_msgs=10)
            await shop.create("LOWERED", max_msgs=40)
            await shop.create("VALUES", max_msgs_per_subject=5)
            for stream in ("ORDERS", "RING", "LOWERED", "VALUES"):
                await shop.publish(stream, 20)
            await place.back_up()
            await shop.publish("RING", 5)
            await update(shop, "RING", max_msgs=40)
            await update(shop, "LOWERED", max_msgs=20)
            await update(shop, "VALUES", max_msgs_per_subject=8)
            await update(shop, "ORDERS", max_bytes=2 * 10**9)
            assert await place.losses() == []
            await shop.api("STREAM.PURGE.ORDERS")
            assert await place.losses() == ["messages-gone"]


@slow
async def messages_return_that_an_undone_limit_has_evicted(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop, place = await start(servers), Place(servers, is_repository=False)
        await shop.create("ORDERS", duplicate_window=10**8)
        payloads = await shop.publish("ORDERS", 20)
        await place.back_up()
        await update(shop, "ORDERS", max_msgs=2)
        await place.back_up()
        await update(shop, "ORDERS", max_msgs=-1)
        await servers.expect(11, f"triage {place.options}", "it lacks 18 messages")

        code, output = await attend(servers)
        assert (code, sorted(await shop.read("ORDERS"))) == (0, payloads), output
        assert await place.losses() == []


async def jobs_that_a_full_queue_drops_are_a_warning(path: Path) -> None:
    for is_repository in (False, True):
        async with Servers(path / str(is_repository), accounts=("shop",)) as servers:
            shop, place = await start(servers), Place(servers, is_repository)
            await shop.create("JOBS", retention="workqueue", max_msgs=10)
            await add_worker(shop, "JOBS")
            await shop.publish("JOBS", 10)
            await place.back_up()
            await consume(shop, "JOBS", 6)
            await shop.publish("JOBS", 6)
            assert await place.losses() == []

            await place.back_up()
            await shop.publish("JOBS", 8)
            await servers.expect(
                11, f"triage {place.options}", "JOBS lost at least 8 messages"
            )
            await place.back_up()
            assert await place.losses() == ["messages-gone"]
            await servers.expect(0, f"accept shop/JOBS {place.options}")
            assert await place.losses() == []


@slow
async def recovery_from_a_damaged_block_ends(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop, place = await start(servers), Place(servers, is_repository=False)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await place.back_up()
        servers.kill()
        blocks = path / "n1/jetstream/shop/streams/ORDERS/msgs"
        intact, block = payloads[12].encode(), blocks / "1.blk"
        block.write_bytes(block.read_bytes().replace(intact, intact.upper()))
        (blocks / "index.db").unlink(missing_ok=True)
        shop = await start(servers)
        payloads += await shop.publish("ORDERS", 15)

        code, output = await attend(servers)
        assert "damaged" in output, output
        assert (code, await shop.read("ORDERS")) == (0, payloads), output
        await place.back_up()
        assert await place.losses() == []


async def incident_closes_with_one_consumer_accepted_and_one_restored(
    path: Path,
) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop, place = await start(servers), Place(servers, is_repository=True)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 5)
        for name in ("old", "main"):
            await add_worker(shop, "ORDERS", name)
        await place.back_up()
        for name in ("old", "main"):
            await shop.api(f"CONSUMER.DELETE.ORDERS.{name}")
        await place.back_up()

        await servers.expect(0, f"accept shop/ORDERS/old {place.options}")
        restore = "restore consumer shop/ORDERS main --repo r --context shop"
        await servers.expect(0, restore)
        assert "is closed" in await place.back_up()
        assert await place.losses() == []


@slow
async def restored_mirror_gets_what_its_durable_consumer_has_passed(path: Path) -> None:
    async def has_acknowledged() -> None:
        info = await shop.api("CONSUMER.INFO.ORDERS.standby")
        assert info["ack_floor"]["stream_seq"] == len(payloads), info

    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        feed = {"name": "standby", "deliver_subject": "_mirror.orders"}
        config = feed | {"durable_name": "standby", "ack_policy": "flow_control"}
        flow = {"flow_control": True, "idle_heartbeat": 10**9}
        body = {"stream_name": "ORDERS", "config": config | flow}
        await shop.api("CONSUMER.CREATE.ORDERS.standby", body)
        await shop.create("COPY", mirror={"name": "ORDERS", "consumer": feed})
        payloads = await shop.publish("ORDERS", 12)
        await shop.wait_for("COPY", payloads)
        await servers.expect(0, "backup stream COPY b --context shop")

        for options in ("", "--if-exists replace"):
            payloads += await shop.publish("ORDERS", 4)
            await until(has_acknowledged)
            if not options:
                await shop.api("STREAM.DELETE.COPY")
            restore = f"restore stream b {options} --context shop"
            await servers.expect(0, restore, "moved back to sequence 13")
            payloads += await shop.publish("ORDERS", 2)
            await expect_messages(shop, "COPY", payloads)


async def salvaged_jobs_ignore_the_acknowledgements_of_another_history(
    path: Path,
) -> None:
    """The consumer on an outvoted disk follows the new queue."""
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        waiting = await shop.publish("JOBS", 20)
        servers.stop()
        shutil.copytree(path / "n1", path / "disk")

        shop = await start(servers)
        await shop.api("STREAM.DELETE.JOBS")
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 5)
        await consume(shop, "JOBS", 5)
        servers.stop()
        state = "jetstream/shop/streams/JOBS/obs/worker/o.dat"
        shutil.copy(path / "n1" / state, path / "disk" / state)

        shop = await start(servers)
        await servers.expect(0, "salvage disk --out saved")
        restore = "restore account saved/shop --if-exists replace --keep-newer"
        await servers.expect(0, f"{restore} --context shop")
        assert await consume(shop, "JOBS", 20) == waiting


async def edited_backup_says_so_and_proves_no_deletion(path: Path) -> None:
    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 10)
        await servers.expect(0, "backup stream ORDERS whole --context shop")
        for sequence in (1, 4, 5):
            await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": sequence})
        await servers.expect(0, "backup stream ORDERS edited --context shop")

        (path / "edited/lifeboat.json").unlink()
        metadata = json.loads((path / "edited/backup.json").read_text())
        metadata["edit"] = {"options": ["subject=orders.eu"]}
        servers.write("edited/backup.json", json.dumps(metadata))
        for command in ("info", "verify"):
            await servers.expect(0, f"{command} edited", "edited this", "orders.eu")
        await servers.expect(0, "salvage whole edited --out saved", "10 messages")


async def new_or_lowered_limit_is_reported_while_it_is_in_force(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop, place = await start(servers), Place(servers, is_repository=False)
        limits = {"LOWERED": 40, "NEW": -1}
        for stream, limit in limits.items():
            await shop.create(stream, max_msgs=limit)
            await shop.publish(stream, 20)
        await place.back_up()

        triage = f"triage {place.options}"
        for stream in limits:
            await update(shop, stream, max_msgs=5)
        await servers.expect(
            11,
            triage,
            "shop/NEW: it differs",
            "shop/LOWERED: it differs",
            "it lacks 15 messages",
        )


async def purge_before_a_later_backup_names_the_earlier_one(path: Path) -> None:
    for is_repository in (False, True):
        async with Servers(path / str(is_repository), accounts=("shop",)) as servers:
            shop, place = await start(servers), Place(servers, is_repository)
            await shop.create("ORDERS")
            await shop.publish("ORDERS", 16)
            await place.back_up()
            await shop.api("STREAM.PURGE.ORDERS")
            await shop.publish("ORDERS", 2)
            await place.back_up()
            result = await servers.run(f"lifeboat triage {place.options}")
            result.expect(11, "16 messages")
            assert "has started again" not in result.stdout, result
