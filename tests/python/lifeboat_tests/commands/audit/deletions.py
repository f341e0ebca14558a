"""Deletions that are intended, or that may be: none raises an alarm twice."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import consume
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import wait_empty, work
from lifeboat_tests.months import devices
from lifeboat_tests.months.site import Site
from lifeboat_tests.server import reserve_port
from lifeboat_tests.support.fixtures import fill, follow_triage
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers

PLACES = "--backups b --repo r"
ACCOUNT_AUDIT = f"audit --context shop {PLACES}/accounts/shop"
SYSTEM_AUDIT = f"audit --sys-context sys {PLACES}"
TRIAGE = f"triage --sys-context sys --context shop --time-limit 2m {PLACES}"


async def save(servers: Servers, *targets: str) -> None:
    for target in targets:
        await servers.expect(
            0, f"backup system {target} {servers.logins()} --allow incident"
        )


async def find_losses(servers: Servers, audit: str) -> set[str]:
    findings = (await servers.run(f"lifeboat {audit} --json")).json["findings"]
    return {row["stream"] for row in findings if row["kind"].endswith("-gone")}


async def expect_quiet(servers: Servers, options: str = "") -> None:
    for audit in (ACCOUNT_AUDIT, SYSTEM_AUDIT):
        assert not await find_losses(servers, f"{audit} {options}")
    result = await servers.expect(0, f"{TRIAGE} {options}")
    assert len(result.stdout.splitlines()) <= 4, result.stdout


@slow
async def deletion_is_confirmed_once(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        shop = await servers.login("shop")
        for stream in ("OLD", "LOG"):
            await shop.create(stream)
            await shop.publish(stream, 10)
        await save(servers, "b/1", "--repo r")
        await shop.api("STREAM.DELETE.OLD")
        await shop.api("STREAM.PURGE.LOG")
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await save(servers, "--repo r")
        await servers.expect(0, "restore test --repo r", "3 streams, 40 messages")

        await servers.expect(0, f"accept OLD --context shop {PLACES}/accounts/shop")
        assert await find_losses(servers, ACCOUNT_AUDIT) == {"LOG", "ORDERS"}
        accept = f"accept 'shop/*' --sys-context sys {PLACES}"
        await servers.expect(0, accept, "closed incident")
        await expect_quiet(servers)
        await servers.expect(0, "repo export out --repo r")

        await shop.publish("LOG", 10)
        await save(servers, "b/2")
        await expect_quiet(servers)
        await shop.api("STREAM.PURGE.LOG")
        assert await find_losses(servers, ACCOUNT_AUDIT) == {"LOG"}


async def confirmation_hides_no_larger_loss_and_no_other_account(path: Path) -> None:
    async with Servers(path, accounts=("shop", "billing")) as servers:
        before = await fill(servers, has_copies=False)
        await save(servers, "b")
        shop, billing = await servers.login("shop"), await servers.login("billing")
        for client in (shop, billing):
            await client.api("STREAM.PURGE.ORDERS", {"keep": 18})
        await servers.expect(0, "accept ORDERS --context shop --backups b")
        await servers.expect(0, "verify b")
        assert not await find_losses(servers, "audit --context shop --backups b")
        assert await find_losses(servers, "audit --context billing --backups b")
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 17})
        assert await find_losses(servers, "audit --context shop --backups b")
        await shop.api("STREAM.PURGE.ORDERS")
        await follow_triage(servers, "--backups b --accept billing/ORDERS")
        assert await shop.read("ORDERS") == before["shop", "ORDERS"]


async def first_format_of_confirmations_opens(path: Path) -> None:
    entry = {
        "origin": {"account": "shop"},
        "stream": "ORDERS",
        "consumer": "worker",
        "extent": "whole",
        "until": "2200-01-01T00:00:00Z",
    }
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await save(servers, "b/1")
        await (await servers.login("shop")).api("CONSUMER.DELETE.ORDERS.worker")
        audit, name = "audit --context shop --backups b", "b/.lifeboat-confirmed.json"
        servers.write(name, json.dumps({"version": 1, "confirmed": [entry]}))
        assert not await find_losses(servers, audit)
        servers.write(name, "{")
        await servers.expect(2, audit, name, "delete it")
        await servers.expect(11, "triage --sys-context sys --backups b", name)


async def allowed_deletions_hide_no_wipe(path: Path) -> None:
    allowed = "--allow-deletions ORDERS"
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await save(servers, "b/1", "--repo r")
        shop = await servers.login("shop")
        await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": 5})
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        assert await find_losses(servers, ACCOUNT_AUDIT)
        await expect_quiet(servers, allowed)
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        assert await find_losses(servers, f"{ACCOUNT_AUDIT} {allowed}")


async def prune_keeps_the_point_before_an_undecided_removal(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        shop = await servers.login("shop")
        point = "backup account --repo r --context shop"
        config = (await shop.api("STREAM.INFO.ORDERS"))["config"]
        await shop.api("STREAM.UPDATE.ORDERS", config | {"max_msgs": 25})
        await consume(shop, "ORDERS", 20)
        await servers.expect(0, point)
        await shop.publish("ORDERS", 20)
        await shop.api("STREAM.UPDATE.ORDERS", config | {"max_msgs": 100})
        await servers.expect(
            0,
            "audit --repo r --context shop --details",
            "an edit of the limits",
            "ORDERS (15 in its backup of",
            "--keep-newer",
        )
        for number in (2, 3):
            await shop.create(f"S{number}")
            await servers.expect(0, point)
            await servers.expect(
                0, "audit --repo r --context shop --details", "lost after point 1"
            )
            await servers.expect(
                0,
                f"repo prune --repo r --keep-from {number}",
                "point 1 (15 messages of ORDERS)",
            )
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await servers.expect(10, point)
        accept = "accept ORDERS ODRERS --repo r --context shop"
        await servers.expect(0, accept, "closed incident", "ODRERS has no effect")
        await servers.expect(0, "repo prune --repo r --keep-from 3")
        await servers.expect(0, "repo export out --repo r --at 1", "20 messages")
        await servers.expect(0, "repo prune --repo r --keep-from 3 --forget ORDERS")
        await servers.expect(2, "repo export again --repo r --at 1")


async def directory_after_a_point_hides_no_wipe(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await save(servers, "--repo r")
        shop = await servers.login("shop")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 30)
        await save(servers, "b/1")
        await servers.expect(10, ACCOUNT_AUDIT, "lost 20 messages")
        await servers.expect(11, TRIAGE, "was deleted or lost, and created again")


async def devices_that_disconnect_lose_nothing(path: Path) -> None:
    async def has_no_session() -> None:
        assert not (await shop.api("STREAM.INFO.$MQTT_sess"))["state"]["messages"]

    async with Servers(path, accounts=("shop",)) as servers:
        port = reserve_port(servers)
        servers.extra_config = {"mqtt": {"listen": f"127.0.0.1:{port}"}}
        await servers.start()
        shop = await servers.login("shop")
        device = await until(lambda: devices.connect(port, "lamp"))
        await save(servers, "b/1", "--repo r")
        devices.disconnect(device)
        await until(has_no_session)
        await save(servers, "--repo r")
        await expect_quiet(servers)


async def chunks_count_for_the_loss_of_objects(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        store = await shop.client.jetstream().create_object_store("files")
        await store.put("large", bytes(1_000_000))
        await save(servers, "b/1", "--repo r")
        await shop.api("STREAM.PURGE.OBJ_files")
        await store.put("small", b"1")
        await servers.expect(10, "audit --context shop --backups b", "lacks 9 messages")
        await save(servers, "--repo r")
        await servers.expect(15, "repo export out --repo r", "lost 9 messages")


async def new_worker_of_a_work_queue_raises_no_alarm(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.add_consumer("JOBS", "worker")
        await shop.publish("JOBS", 10)
        await save(servers, "b/1", "--repo r")
        await work(shop, "JOBS", 10)
        await wait_empty(shop, "JOBS")
        await shop.api("CONSUMER.DELETE.JOBS.worker")
        await shop.add_consumer("JOBS", "worker")
        await save(servers, "--repo r")
        await expect_quiet(servers)
        await servers.expect(0, f"{TRIAGE} --details", "point 1 (10 messages of JOBS)")


@slow
async def expiry_of_a_last_message_fails_no_restore(path: Path) -> None:
    """nats-server 2.11.11 then misses the earlier messages of the subject."""

    async def has_expired() -> None:
        assert (await shop.api("STREAM.INFO.TOKENS"))["state"]["messages"] == 3

    async with Site(path, "2.11.11") as site:
        await site.start()
        shop = await site.login("shop")
        await shop.create("TOKENS", allow_msg_ttl=True)
        for key, ttl in [("a", "1h"), ("a", "1h"), ("a", "15s"), ("b", "1h")]:
            await shop.client.request(
                f"TOKENS.{key}", b"", 30, headers={"Nats-TTL": ttl}
            )
        await site.expect(0, "backup stream TOKENS b --context shop", "4 messages")
        await until(has_expired)
        await site.expect(0, "restore test b --server-version 2.11.11")
