"""The first lines of a triage say what has happened, when, and through whom."""

import asyncio
import json
import os
import re
import signal
from datetime import UTC, datetime
from pathlib import Path

import nats

from lifeboat_tests.advice.fixtures import add_worker, consume
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.server import Server, reserve_port
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.restricted import RestrictedServers
from lifeboat_tests.support.servers import Servers

AUDIT = "$JS.EVENT.ADVISORY.API"
LOGINS = "--sys-context sys --context shop"
BY_SHOP = "by the user shop from 127.0.0.1"
TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"
OLD_VERSION = "2.10.26"


class Writer:
    """A continuous backup of the account `shop`."""

    def __init__(self, servers: Servers) -> None:
        self.servers, self.log = servers, servers.directory / "writer.log"

    async def start(self, options: str = "--context shop") -> Writer:
        backup = f"lifeboat backup account --repo repo --every 1s {options}"
        self.process = await self.servers.spawn(f"{backup} >writer.log 2>&1")
        await self.wait_for("point 1 ")
        return self

    async def wait_for(self, text: str, times: int = 1) -> None:
        async def probe() -> None:
            log = self.log.read_text() if self.log.exists() else ""
            assert log.count(text) >= times, log

        await until(probe)

    async def stop(self) -> str:
        self.process.send_signal(signal.SIGTERM)
        await self.process.wait()
        return self.log.read_text()


async def story(servers: Servers, options: str) -> list[str]:
    """Returns the lines of a triage above its summary. Audits have to tell the same."""
    triage = await servers.run(f"lifeboat triage {LOGINS} {options}")
    lines = triage.stdout.splitlines()
    told = lines[: next(i for i, line in enumerate(lines) if "servers work" in line)]
    assert triage.code in (10, 11), triage
    audit = await servers.run(f"lifeboat audit --all-accounts {LOGINS} {options}")
    assert audit.code in (10, 11), audit
    assert audit.stdout.splitlines()[1 : len(told) + 1] == told, (audit, triage)
    return told


def without_times(lines: list[str]) -> list[str]:
    periods = f"(at|after|between {TIME} and) {TIME}"
    return [re.sub(periods, "WHEN", line) for line in lines]


async def edit(shop: Plain, stream: str, **changes: object) -> None:
    config = (await shop.api(f"STREAM.INFO.{stream}"))["config"]
    await shop.api(f"STREAM.UPDATE.{stream}", config | changes)


async def fill(shop: Plain) -> None:
    for stream in ("ORDERS", "LOGS", "MAILS", "BILLS"):
        await shop.create(stream)
        await shop.publish(stream, 20)
    await add_worker(shop, "BILLS")
    await consume(shop, "BILLS", 20)


async def cause_accidents(shop: Plain) -> None:
    await shop.api("STREAM.PURGE.ORDERS")
    await edit(shop, "LOGS", max_msgs=5)
    await shop.api("STREAM.DELETE.MAILS")
    await shop.api("CONSUMER.DELETE.BILLS.worker")
    await add_worker(shop, "BILLS")
    await consume(shop, "BILLS", 20)


async def expect_requests(servers: Servers) -> None:
    await servers.start()
    shop = await servers.login("shop")
    await fill(shop)
    writer = await Writer(servers).start()
    began = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    await cause_accidents(shop)
    await writer.wait_for("[incident]", 4)
    await writer.stop()

    lines = await story(servers, "--repo repo")
    assert without_times(lines) == [
        f"shop/ORDERS was purged WHEN {BY_SHOP}. That removed 20 messages.",
        (
            "shop/LOGS had its limit max_msgs lowered from unlimited to 5"
            f" WHEN {BY_SHOP}. That removed 15 messages."
        ),
        (
            f"shop/MAILS was deleted WHEN {BY_SHOP}."
            " The last backup before that has 20 messages."
        ),
        (
            f"The consumer shop/BILLS/worker was deleted WHEN {BY_SHOP}, and created again."
            " That repeats or skips work."
        ),
    ], lines
    assert all(re.findall(TIME, line)[0] >= began for line in lines), lines
    listed = await servers.expect(0, "repo list --repo repo")
    assert listed.stdout.count(BY_SHOP) == 4, listed


async def requests_name_their_time_and_user(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await expect_requests(servers)


@slow
async def requests_of_an_old_cluster_name_their_time_and_user(path: Path) -> None:
    async with Servers(path, 3, accounts=("shop",), version=OLD_VERSION) as servers:
        await expect_requests(servers)


async def directories_show_the_same_accidents(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await fill(shop)
        await servers.expect(0, f"backup system b/1 {LOGINS}")
        healthy = await servers.expect(0, f"triage {LOGINS} --backups b")
        assert len(healthy.stdout.splitlines()) == 1, healthy
        await cause_accidents(shop)
        await shop.create("MAILS")

        assert sorted(without_times(await story(servers, "--backups b"))) == [
            (
                "The consumer shop/BILLS/worker was deleted WHEN, and created again."
                " That repeats or skips work."
            ),
            (
                "shop/LOGS had its limit max_msgs lowered from unlimited to 5 WHEN."
                " That removed 15 messages."
            ),
            (
                "shop/MAILS was deleted or lost, and created again WHEN."
                " The last backup before that has 20 messages."
            ),
            "shop/ORDERS lost 20 messages WHEN, as if purged.",
        ]
        audit = await servers.run("lifeboat audit --context shop --backups b")
        audit.expect(10, "BILLS/worker was deleted")
        await servers.expect(0, f"accept 'shop/*' {LOGINS} --backups b")
        await servers.expect(0, f"triage {LOGINS} --backups b")


async def announced_purge_is_a_loss_that_counts_would_hide(path: Path) -> None:
    """TTLs can remove any message, and no point has the purged ones."""
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS", allow_msg_ttl=True)
        await shop.client.request("ORDERS.x", b"", headers={"Nats-TTL": "1h"})
        writer = await Writer(servers).start()
        await forge_purge(shop, "ORDERS")
        await shop.publish("ORDERS", 1)
        await writer.wait_for("point 2 ")
        await servers.expect(0, f"triage {LOGINS} --repo repo")

        await shop.publish("ORDERS", 7)
        await shop.api("STREAM.PURGE.ORDERS")
        await writer.wait_for("[incident]")
        await writer.stop()
        await servers.expect(0, "repo prune --repo repo --keep 1ms")
        assert without_times(await story(servers, "--repo repo")) == [
            f"shop/ORDERS was purged WHEN {BY_SHOP}. That removed 9 messages."
        ]
        await servers.expect(0, "accept ORDERS --context shop --repo repo")
        await servers.expect(0, f"triage {LOGINS} --repo repo")


async def interest_stream_loses_the_backlog_of_a_recreated_consumer(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("EVENTS", retention="interest")
        await add_worker(shop, "EVENTS", "mail")
        await add_worker(shop, "EVENTS", "crm", filter_subject="EVENTS.x")
        await shop.publish("EVENTS", 30)
        await consume(shop, "EVENTS", 30, "crm")
        await consume(shop, "EVENTS", 10, "mail")
        writer = await Writer(servers).start()
        await shop.api("CONSUMER.DELETE.EVENTS.mail")
        await add_worker(shop, "EVENTS", "mail")
        await writer.wait_for("[incident]")
        await shop.publish("EVENTS", 50)
        for name in ("mail", "crm"):
            await consume(shop, "EVENTS", 50, name)
        await writer.stop()

        [line] = without_times(await story(servers, "--repo repo"))
        assert f"20 messages when its consumer mail was deleted WHEN {BY_SHOP}" in line


@slow
async def retries_on_an_old_server_hide_no_recorded_purge(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version=OLD_VERSION) as servers:
        await servers.start()
        shop, point = await servers.login("shop"), f"backup system --repo repo {LOGINS}"
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 10)
        await servers.expect(0, point)
        await shop.api("STREAM.PURGE.JOBS")
        await servers.expect(10, point)
        await shop.publish("JOBS", 5)
        for _ in range(20):
            pull = "$JS.API.CONSUMER.MSG.NEXT.JOBS.worker"
            await (await shop.client.request(pull, b"1", 10, old_style=True)).nak()
        await consume(shop, "JOBS", 5)
        await servers.expect(0, point)

        assert without_times(await story(servers, "--repo repo")) == [
            "shop/JOBS lost 10 messages WHEN, as if purged."
        ]


async def accept_also_records_what_only_directories_doubt(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, point = await servers.login("shop"), f"backup system --repo repo {LOGINS}"
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 10)
        await servers.expect(0, f"backup system b/1 {LOGINS}")
        await consume(shop, "JOBS", 10)
        await shop.publish("JOBS", 5)
        await servers.expect(0, point)
        await shop.api("STREAM.PURGE.JOBS")
        await servers.expect(10, point)
        source = "--repo repo --at last-good --if-exists replace --keep-newer"
        await servers.expect(0, f"restore stream JOBS {source} --context shop")
        await servers.expect(0, point)
        await servers.expect(0, f"triage {LOGINS} --backups b --repo repo")
        await servers.expect(11, f"triage {LOGINS} --backups b")

        await servers.expect(0, f"accept shop/JOBS {LOGINS} --backups b --repo repo")
        await servers.expect(0, f"triage {LOGINS} --backups b")


async def recorded_reset_stays_after_its_consumer_has_caught_up(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop, point = await servers.login("shop"), f"backup system --repo repo {LOGINS}"
        await fill(shop)
        await servers.expect(0, point)
        assert await shop.api("CONSUMER.RESET.BILLS.worker", {"seq": 1})
        await servers.expect(10, point)
        await consume(shop, "BILLS", 20)
        await servers.expect(0, point)

        [line] = await story(servers, "--repo repo")
        assert line.startswith("The consumer shop/BILLS/worker was set back"), line
        await servers.expect(0, f"accept shop/BILLS/worker {LOGINS} --repo repo")
        await servers.expect(0, f"triage {LOGINS} --repo repo")


async def purge_of_a_busy_bucket_is_no_compaction(path: Path) -> None:
    recipient, _ = os.environ["AGE_KEYS"].split()
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        bucket = await shop.client.jetstream().create_key_value(bucket="c", history=2)

        async def write_keys() -> None:
            for key in "abcabc":
                await bucket.put(key, b"value")

        await write_keys()
        writer = await Writer(servers).start(f"--context shop --recipient {recipient}")
        await bucket.delete("a")
        await bucket.purge_deletes(olderthan=0)
        await write_keys()
        await writer.wait_for("point 2 ")
        await servers.expect(0, "audit --context shop --repo repo")

        await shop.api("STREAM.PURGE.KV_c")
        await write_keys()
        await writer.wait_for("KV_c lost")


async def forge_purge(shop: Plain, stream: str) -> None:
    announcement = {
        "id": "forged",
        "timestamp": datetime.now(UTC).isoformat(),
        "subject": f"$JS.API.STREAM.PURGE.{stream}",
        "response": json.dumps({"success": True, "purged": 5}),
    }
    await shop.client.publish(AUDIT, json.dumps(announcement).encode())


async def messages_that_leave_before_their_consumer_are_lost(path: Path) -> None:
    kinds: dict[str, Json] = {
        "COUNT": {"max_msgs": 10},
        "SUBJECT": {"max_msgs_per_subject": 10},
        "QUEUE": {"max_msgs": 10, "retention": "workqueue"},
    }
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for stream, config in (kinds | {"PROMPT": {"max_msgs": 10}}).items():
            await shop.create(stream, **config)
            await add_worker(shop, stream, filter_subject=f"{stream}.>")
            await shop.client.request(f"{stream}.first", b"")
            await consume(shop, stream, 1)
            await shop.publish(stream, 10)
        await servers.expect(0, f"backup system b/1 {LOGINS}")
        await servers.expect(0, f"backup system --repo repo {LOGINS}")
        await consume(shop, "PROMPT", 10)
        for stream in (*kinds, "PROMPT"):
            await shop.publish(stream, 10)
        await servers.expect(10, f"backup system --repo repo {LOGINS}")

        for source in ("--backups b", "--repo repo"):
            assert sorted(without_times(await story(servers, source))) == [
                f"shop/{stream} lost at least 10 messages WHEN,"
                " before its consumer worker had received them."
                for stream in sorted(kinds)
            ]


@slow
async def restarts_and_restores_recreate_no_consumer(path: Path) -> None:
    """An old server dates a consumer anew after a restart, an update and a restart."""
    async with Servers(path, accounts=("shop",), version=OLD_VERSION) as servers:
        await servers.start()
        await fill(await servers.login("shop"))
        await servers.expect(0, f"backup system b/1 {LOGINS}")
        await servers.expect(0, f"backup system --repo repo {LOGINS}")
        for description in ("first", "second"):
            servers.stop()
            await servers.start()
            shop = await servers.login("shop")
            await add_worker(shop, "BILLS", description=description)
        saved = json.loads((path / "b/1/shop/BILLS/lifeboat.json").read_text())
        info = await shop.api("CONSUMER.INFO.BILLS.worker")
        times = [
            saved["consumers_created"]["worker"],
            saved["taken_at"],
            info["created"],
        ]
        assert times == sorted(times), times
        await expect_no_alarm(servers)

        await shop.api("CONSUMER.DELETE.BILLS.worker")
        await servers.expect(0, "restore consumer b/1/shop/BILLS worker --context shop")
        await shop.publish("BILLS", 30)
        await consume(shop, "BILLS", 30)
        await expect_no_alarm(servers)


async def expect_no_alarm(servers: Servers) -> None:
    await servers.expect(0, f"triage {LOGINS} --backups b")
    await servers.expect(0, "audit --context shop --backups b")
    await servers.expect(0, f"backup system --repo repo {LOGINS}")


async def encrypted_repository_shows_requests_only_with_its_key(path: Path) -> None:
    recipient, identity = os.environ["AGE_KEYS"].split()
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await fill(shop)
        servers.write("key", identity)
        writer = await Writer(servers).start(f"--context shop --recipient {recipient}")
        await shop.api("CONSUMER.DELETE.BILLS.worker")
        await writer.wait_for("[incident]")
        await writer.stop()

        stored = "".join(point.read_text() for point in path.glob("repo/points/*"))
        assert "127.0.0.1" not in stored and "worker" not in stored, stored
        await servers.expect(0, "repo list --repo repo", "pass --identity")
        assert without_times(await story(servers, "--repo repo")) == [
            "A consumer of shop/BILLS was deleted WHEN."
        ]
        assert without_times(await story(servers, "--repo repo --identity key")) == [
            f"The consumer shop/BILLS/worker was deleted WHEN {BY_SHOP}."
        ]


async def backup_without_the_permission_says_once_what_to_grant(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        await servers.start()
        await servers.permit({"subscribe": "_INBOX.>"})
        shop = await servers.login(ACCOUNT)
        await shop.create("ORDERS")
        writer = await Writer(servers).start("--context ops")
        for point in range(2, 5):
            await shop.publish("ORDERS", 5)
            await writer.wait_for(f"point {point} ")
        await shop.api("STREAM.PURGE.ORDERS")
        await writer.wait_for("as if purged")
        assert (await writer.stop()).count(AUDIT) == 1


@slow
async def token_of_a_client_is_not_recorded(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        server = Server(servers, path, "single", OLD_VERSION)
        store = {"store_dir": str(path / "single")}
        server.configure({"jetstream": store, "authorization": {"token": "secret-1"}})
        server.start()
        await asyncio.to_thread(server.wait_until_ready)
        client = await nats.connect(server.url, token="secret-1")
        servers.push_async_callback(client.close)
        shop = Plain("shop", client)
        await fill(shop)
        context = {"url": server.url, "token": "secret-1"}
        servers.write("nats/context/token.json", json.dumps(context))
        writer = await Writer(servers).start("--context token")
        await shop.api("STREAM.PURGE.ORDERS")
        await writer.wait_for("by a client from 127.0.0.1")
        await writer.stop()
        stored = "".join(point.read_text() for point in path.glob("repo/points/*"))
        assert "secret-1" not in stored


async def account_with_a_leaf_connection_gets_no_subscription(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        port = reserve_port(servers)
        servers.extra_config = {"leafnodes": {"listen": f"127.0.0.1:{port}"}}
        await servers.start()
        leaf = Server(servers, path, "leaf")
        remote = {"url": f"nats://shop:secret-shop@127.0.0.1:{port}"}
        leaf.configure({"leafnodes": {"remotes": [remote]}})
        leaf.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")

        async def has_leaf() -> None:
            report = await shop.request("$SYS.REQ.ACCOUNT.PING.STATZ")
            assert any(row["leafnodes"] for row in report["data"]["account_statz"])

        await until(has_leaf)
        writer = await Writer(servers).start()
        await writer.wait_for("leaf connections")
        listed = await shop.request(
            "$SYS.REQ.ACCOUNT.PING.CONNZ", {"subscriptions": True}
        )
        assert AUDIT not in json.dumps(listed)
