"""`triage --apply` repairs a stream together with its copies, by one plan."""

import asyncio
import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    add_worker,
    consume,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.commands.keep_newer.tallies import publish
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.gaps import restart
from lifeboat_tests.commands.triage_apply.questions import APPLY, answer
from lifeboat_tests.readme import expect_shown
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Result, Servers
from lifeboat_tests.support.terminal import terminal

NEWEST = "2.15.1"
SOURCING: dict[str, object] = {"sources": [{"name": "ORDERS"}]}
MIRRORING: dict[str, object] = {"mirror": {"name": "ORDERS"}}


async def create_family(shop: Plain, copies: dict[str, dict[str, object]]) -> None:
    await shop.create("ORDERS")
    for name, config in copies.items():
        assert await shop.api(f"STREAM.CREATE.{name}", {"name": name} | config)


async def publish_to_all(shop: Plain, count: int, *copies: str) -> list[str]:
    payloads = await publish(shop, "ORDERS", count)
    for copy in copies:
        await shop.wait_for(copy, payloads)
    return payloads


async def back_up(servers: Servers, name: str = "1") -> None:
    await servers.expect(0, f"backup system b/{name} {servers.logins()}")


async def recover(servers: Servers, code: int, *texts: str) -> Result:
    result = await servers.run(f"{APPLY} --yes {servers.logins()}")
    return result.expect(code, *texts)


async def expect_family(
    servers: Servers, shop: Plain, payloads: list[str], *copies: str
) -> None:
    """Each stream has each message once and in order, also a new one."""
    payloads = payloads + await publish_to_all(shop, 1, *copies)
    for stream in ("ORDERS", *copies):
        assert await shop.read(stream) == payloads, stream
    await servers.expect(0, f"triage --backups b {servers.logins()}")


async def purged_stream_and_its_copies_take_one_question(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING, "ALL": SOURCING})
        await add_worker(shop, "ORDERS")
        await add_worker(shop, "ALL")
        payloads = await publish_to_all(shop, 20, "COPY", "ALL")
        await consume(shop, "ORDERS", 20)
        await back_up(servers)
        payloads += await publish_to_all(shop, 5, "COPY", "ALL")
        await consume(shop, "ALL", 22)
        await shop.api("STREAM.PURGE.ORDERS")
        payloads += await publish_to_all(shop, 3, "COPY", "ALL")
        config = (await shop.api("STREAM.INFO.ALL"))["config"]

        output = await answer(servers, 0, "y")
        lines = [line for line in output.splitlines() if "waiting for" not in line]
        assert len(lines) <= 25 and max(map(len, lines)) <= 100, output
        expect_shown("shop/ORDERS lost", output)
        changed = (await shop.api("STREAM.INFO.ALL"))["config"]
        assert changed == config, changed
        assert await consume(shop, "ORDERS", 8) == payloads[20:]
        assert await consume(shop, "ALL", 6) == payloads[22:]
        await expect_family(servers, shop, payloads, "COPY", "ALL")


async def keep_newer_repairs_the_copies_too(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING, "ALL": SOURCING})
        payloads = await publish_to_all(shop, 20, "COPY", "ALL")
        await back_up(servers)
        payloads += await publish_to_all(shop, 5, "COPY", "ALL")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        newer = await publish(shop, "ORDERS", 3)
        await shop.wait_for("ALL", newer)

        restore = "restore stream b/1/shop/ORDERS --context shop"
        restore += " --if-exists replace --keep-newer"
        notes = ("it gets 5 messages from COPY", "its copy ALL is saved and replaced")
        await servers.expect(0, f"{restore} --dry-run", *notes)
        assert await shop.read("ORDERS") == newer
        await servers.expect(0, restore, *notes)
        await expect_family(servers, shop, payloads + newer, "COPY", "ALL")


@slow
async def restored_queue_stays_healthy_until_it_is_created_again(path: Path) -> None:
    async def create_queue() -> None:
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")

    async def work(count: int) -> None:
        await publish(shop, "JOBS", count)
        await consume(shop, "JOBS", len(await shop.read("JOBS")))

    for kind in ("--backups", "--repo"):
        async with shop_servers(path / kind.strip("-"), NEWEST, nodes=3) as servers:
            shop, options = await start(servers), f"{kind} b {servers.logins()}"
            await create_queue()
            await publish(shop, "JOBS", 10)
            await servers.expect(0, f"backup system {options.replace('--backups', '')}")
            await shop.api("STREAM.DELETE.JOBS")
            await servers.expect(0, f"triage --apply --yes {options}")
            await work(2)
            await servers.expect(0, f"triage {options}")

            await shop.api("STREAM.DELETE.JOBS")
            await create_queue()
            await work(12)
            await servers.expect(11, f"triage {options}", "created again")


async def login_in_the_address_repairs_its_account(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await publish(shop, "ORDERS", 5)
        await servers.expect(0, "backup account b --context shop")
        await shop.api("STREAM.DELETE.ORDERS")

        address = servers.urls[0].replace("//", "//shop:secret-shop@")
        logins = f"--server {address} --sys-user sys --sys-password secret-sys"
        triage = await servers.expect(10, f"triage --backups b {logins}")
        assert "--context" not in triage.stdout and "secret" not in triage.stdout
        (await servers.run(f"{APPLY} --yes {logins}")).expect(0)
        assert await shop.read("ORDERS") == payloads


async def recover_recreated_upstream(path: Path, version: str, newer: int) -> None:
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        await create_family(shop, {"ALL": SOURCING})
        payloads = await publish_to_all(shop, 10, "ALL")
        await back_up(servers)
        payloads += await publish_to_all(shop, 4, "ALL")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        payloads += await publish(shop, "ORDERS", newer)
        # An older source keeps its position, and skips the first 14.
        await shop.wait_for("ALL", payloads[14 if version == NEWEST else 28 :])

        await recover(servers, 0, "shop/ORDERS gets 4 messages from shop/ALL")
        await expect_family(servers, shop, payloads, "ALL")


async def source_that_has_begun_anew_gives_its_messages_back(path: Path) -> None:
    await recover_recreated_upstream(path, NEWEST, newer=3)


@slow
async def source_that_has_skipped_messages_gets_them(path: Path) -> None:
    await recover_recreated_upstream(path, "2.12.8", newer=17)


async def purged_copy_gets_all_messages_of_its_upstream(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING, "ALL": SOURCING})
        payloads = await publish_to_all(shop, 10, "COPY", "ALL")
        await back_up(servers)
        payloads += await publish_to_all(shop, 4, "COPY", "ALL")
        await shop.api("STREAM.PURGE.ALL")
        await shop.api("STREAM.DELETE.COPY")
        payloads += await publish_to_all(shop, 2, "ALL")

        await recover(servers, 0, "shop/ALL copies 2 messages again")
        await expect_family(servers, shop, payloads, "COPY", "ALL")


async def source_that_is_copied_from_its_start_keeps_its_settings(path: Path) -> None:
    """The backup of ALL has no message of ORDERS."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("RETURNS")
        sources = [{"name": "ORDERS"}, {"name": "RETURNS"}]
        await create_family(shop, {"ALL": {"sources": sources}})
        payloads = await publish(shop, "RETURNS", 5)
        await shop.wait_for("ALL", payloads)
        await back_up(servers)
        payloads += await publish_to_all(shop, 4, "ALL")
        await shop.api("STREAM.PURGE.ALL")
        payloads += await publish_to_all(shop, 2, "ALL")
        config = (await shop.api("STREAM.INFO.ALL"))["config"]

        await recover(servers, 0, "shop/ALL copies 2 messages again")
        await shop.wait_for("ALL", payloads)
        assert await shop.read("ALL") == payloads
        assert (await shop.api("STREAM.INFO.ALL"))["config"] == config


async def known_gap_gives_12_and_a_dry_run_changes_nothing(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        saved = await publish(shop, "ORDERS", 20)
        await back_up(servers)
        await publish(shop, "ORDERS", 7)
        await shop.api("STREAM.PURGE.ORDERS")
        newer = await publish(shop, "ORDERS", 2)

        files = set(path.iterdir())
        dry_run = await servers.run(f"{APPLY} --dry-run --json {servers.logins()}")
        [forecast] = dry_run.expect(12).json["plans"][0]["streams"]
        assert forecast["comes_back"] == 20, forecast
        assert forecast["gone"] == {"at_least": 7, "at_most": 7}, forecast
        assert (await shop.read("ORDERS"), set(path.iterdir())) == (newer, files)

        await recover(servers, 12, "Lost for good: 7 of the messages")
        await expect_family(servers, shop, saved + newer)


async def lowered_limit_returns_and_a_later_edit_stays(path: Path) -> None:
    """The limit keeps evicting messages while the question is open."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING})
        await update(shop, "ORDERS", max_msgs=500)
        payloads = await publish_to_all(shop, 30, "COPY")
        await back_up(servers)
        await update(shop, "ORDERS", max_msgs=10)
        await update(shop, "ORDERS", description="edited")
        payloads += await publish_to_all(shop, 5, "COPY")

        with terminal(servers, f"{APPLY} {servers.logins()}") as session:
            assert "max_msgs = 500" in str(await session.next_question())
            for _ in range(5):
                payloads += await publish_to_all(shop, 5, "COPY")
            session.answer("y")
            assert not await session.next_question(), session.output
            assert await session.exit_code() == 0, session.output
        config = (await shop.api("STREAM.INFO.ORDERS"))["config"]
        assert (config["max_msgs"], config["description"]) == (500, "edited"), config
        await expect_family(servers, shop, payloads, "COPY")


async def two_purges_are_undone_by_one_plan(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads, add_point = [], f"lifeboat backup system --repo r {servers.logins()}"
        for count in (20, 30):
            payloads += await publish(shop, "ORDERS", count)
            await servers.run(add_point)
            await shop.api("STREAM.PURGE.ORDERS")
            await servers.run(add_point)

        apply = f"triage --apply --yes --repo r {servers.logins()} --json"
        assert len((await servers.expect(0, apply)).json["plans"]) == 1
        assert await shop.read("ORDERS") == payloads


async def each_of_two_purges_has_its_own_gap(path: Path) -> None:
    """Only ORDERS has a mirror, which fills both of its gaps."""
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING})
        await shop.create("AUDIT")
        payloads, add_point = [], f"lifeboat backup system --repo r {servers.logins()}"
        for unsaved in (3, 4):
            for count in (10, unsaved):
                await servers.run(add_point)
                payloads += await publish_to_all(shop, count, "COPY")
                await publish(shop, "AUDIT", count)
            for stream in ("ORDERS", "AUDIT"):
                await shop.api(f"STREAM.PURGE.{stream}")

        apply = f"triage --apply --yes --repo r {servers.logins()}"
        await servers.expect(
            12,
            apply,
            "shop/ORDERS gets 7 messages from shop/COPY",
            "Lost for good: 7 of the messages that shop/AUDIT got",
        )
        assert await shop.read("ORDERS") == payloads


async def jobs_that_are_finished_while_the_question_is_open_stay_finished(
    path: Path,
) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        jobs = await publish(shop, "JOBS", 30)
        await back_up(servers)
        await shop.api("STREAM.PURGE.JOBS", {"keep": 10})

        with terminal(servers, f"{APPLY} {servers.logins()}") as session:
            assert await session.next_question(), session.output
            assert await consume(shop, "JOBS", 6) == jobs[20:26]
            session.answer("y")
            assert not await session.next_question(), session.output
            assert await session.exit_code() == 0, session.output
        assert await shop.read("JOBS") == jobs[:20] + jobs[26:]


@slow
async def many_lost_streams_take_one_question(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        saved = {}
        for stream in [f"S{number}" for number in range(30)]:
            await shop.create(stream)
            saved[stream] = await publish(shop, stream, 2)
        await back_up(servers)
        for stream in list(saved)[1:]:
            await shop.api(f"STREAM.DELETE.{stream}")

        assert "18 more" in await answer(servers, 0, "y")
        assert {stream: await shop.read(stream) for stream in saved} == saved


async def repeated_work_alone_gives_0(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        payloads = await publish(shop, "ORDERS", 10)
        await consume(shop, "ORDERS", 10)
        await back_up(servers)
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await add_worker(shop, "ORDERS")
        await consume(shop, "ORDERS", 10)

        await recover(servers, 0, "Work that was repeated already is accepted")
        await expect_family(servers, shop, payloads)


async def queue_that_would_repeat_its_jobs_refuses_the_plan(path: Path) -> None:
    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"JOBS": SOURCING | {"retention": "workqueue"}})
        jobs = await publish_to_all(shop, 10, "JOBS")
        await back_up(servers)
        await shop.api("STREAM.PURGE.ORDERS")

        await recover(servers, 10, "Not repaired: shop/ORDERS", "harmed-copies")
        assert (await shop.read("ORDERS"), await shop.read("JOBS")) == ([], jobs)


@slow
async def recovery_that_is_killed_with_a_detached_source_continues(path: Path) -> None:
    async def is_detached() -> None:
        assert not (await shop.api("STREAM.INFO.ALL"))["config"].get("sources")

    async with shop_servers(path, NEWEST, nodes=3) as servers:
        shop = await start(servers)
        await create_family(shop, {"ALL": SOURCING | {"num_replicas": 3}})
        payloads = await publish_to_all(shop, 20, "ALL")
        await back_up(servers)
        payloads += await publish_to_all(shop, 5, "ALL")
        await shop.api("STREAM.PURGE.ORDERS")

        with terminal(servers, f"{APPLY} {servers.logins()}") as session:
            assert await session.next_question(), session.output
            session.answer("y")
            await until(is_detached)
            session.kill()
        journal = json.loads((path / "lifeboat-recovery.json").read_text())
        assert journal["version"] == 3, journal
        await recover(servers, 0, "Continuing")
        await expect_family(servers, shop, payloads, "ALL")


async def rollback_keeps_what_clients_have_done_since(path: Path) -> None:
    async def put(values: range) -> None:
        for value in values:
            await shop.client.jetstream().publish("$KV.carts.a", str(value).encode())

    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.client.jetstream().create_key_value(bucket="carts", history=5)
        jobs = await publish(shop, "JOBS", 20)
        await put(range(3))
        shop = await restart(servers, ("n1", "snapshot"))
        jobs += await publish(shop, "JOBS", 6)
        await put(range(3, 5))
        await back_up(servers)
        shop = await restart(servers, ("snapshot", "n1"))
        jobs += await publish(shop, "JOBS", 2)
        await put(range(5, 7))
        assert await consume(shop, "JOBS", 10) == jobs[:10]

        await recover(servers, 0)
        assert await shop.read("KV_carts") == ["2", "3", "4", "5", "6"]
        assert await consume(shop, "JOBS", 18) == jobs[10:]


@slow
async def new_mirror_that_has_caught_up_gets_its_older_messages(path: Path) -> None:
    async def keep_publishing() -> None:
        while True:
            await publish(shop, "ORDERS", 1)
            await asyncio.sleep(0.1)

    async with shop_servers(path, NEWEST) as servers:
        shop = await start(servers)
        await create_family(shop, {"COPY": MIRRORING})
        await update(shop, "ORDERS", max_msgs=50)
        payloads = []
        for _ in range(5):
            payloads += await publish_to_all(shop, 40, "COPY")
        await back_up(servers)
        await shop.api("STREAM.DELETE.COPY")
        await shop.api("STREAM.CREATE.COPY", {"name": "COPY"} | MIRRORING)
        await shop.wait_for("COPY", payloads[-50:])

        publisher = asyncio.create_task(keep_publishing())
        try:
            triage = await servers.run(
                f"lifeboat triage --backups b {servers.logins()}"
            )
            assert "copying its upstream again" not in triage.stdout, triage
            await recover(servers, 0)
        finally:
            publisher.cancel()
        assert (await shop.read("COPY"))[:200] == payloads
