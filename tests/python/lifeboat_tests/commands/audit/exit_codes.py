"""A loss or an obstacle that an audit or a triage knows of sets its exit code."""

import asyncio
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, start, update
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.jwts import limits
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

SHOP = ("shop",)
BACKUP = "backup account --context shop"
AUDIT = "audit --context shop --backups b"
SYSTEM_AUDIT = "audit --all-accounts --sys-context sys --context shop --backups b"
TRIAGE = "triage --sys-context sys --context shop --backups b --time-limit 2m"


async def wait_for_count(shop: Plain, stream: str, messages: int) -> None:
    async def probe() -> None:
        state = (await shop.api(f"STREAM.INFO.{stream}"))["state"]
        assert state["messages"] == messages, state

    await until(probe)


async def put(shop: Plain, keys: range) -> None:
    for key in keys:
        await shop.client.request(f"KV_carts.{key}", b"value", 10)


async def small_loss_fails_the_audit_until_it_is_allowed(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        for stream in ("ORDERS", "CARTS"):
            await shop.create(stream)
            await shop.publish(stream, 20)
        await servers.expect(0, f"{BACKUP} b/1")
        await servers.expect(0, AUDIT, "warning  r1-stream")

        await shop.api("STREAM.PURGE.ORDERS", {"seq": 2})
        await servers.expect(0, f"{BACKUP} b/2")
        for audit in (AUDIT, SYSTEM_AUDIT):
            await servers.expect(10, audit, "Data is missing", "critical messages-gone")
        await servers.expect(10, f"{AUDIT} --allow messages-gone:CARTS")
        for command in (AUDIT, SYSTEM_AUDIT, TRIAGE):
            await servers.expect(0, f"{command} --allow messages-gone:ORDERS")
        for option in ("--fail-on never", "--accept ORDERS", "--allow-deletions 'O*'"):
            await servers.expect(0, f"{AUDIT} {option}")

        allowed = f"{SYSTEM_AUDIT} --allow messages-gone:shop/ORDERS --json"
        report = (await servers.expect(0, allowed)).json
        rows = [row["kind"] for row in report["findings"] if row.get("allowed")]
        assert (rows, report["critical"]) == (["messages-gone"], 0), report


async def lost_consumer_and_lost_position_fail_the_audit(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        await shop.publish("ORDERS", 20)
        await consume(shop, "ORDERS", 10)
        await servers.expect(0, f"{BACKUP} b")

        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await servers.expect(10, AUDIT, "critical consumer-gone")
        await add_worker(shop, "ORDERS")
        await servers.expect(10, AUDIT, "critical position-gone")
        await servers.expect(0, f"{AUDIT} --allow position-gone")


async def loss_that_a_reset_explains_is_inconclusive(path: Path) -> None:
    async with Servers(path, accounts=SHOP, version="2.15.1") as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 40)
        await servers.expect(0, f"{BACKUP} b")

        await shop.api("STREAM.PURGE.JOBS", {"keep": 30})
        await servers.expect(11, AUDIT, "Data may be missing from JOBS")
        await servers.expect(10, f"{AUDIT} --fail-on warning")
        await servers.expect(0, f"{AUDIT} --allow messages-gone:JOBS")


async def further_loss_of_a_queue_is_not_accepted(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 100)
        await consume(shop, "JOBS", 2)
        await wait_for_count(shop, "JOBS", 98)
        await servers.expect(0, f"{BACKUP} b")
        await servers.expect(0, f"{BACKUP} --repo r")

        await shop.api("STREAM.PURGE.JOBS", {"keep": 80})
        await servers.expect(0, "accept JOBS --context shop --backups b --repo r")
        await consume(shop, "JOBS", 20)
        await wait_for_count(shop, "JOBS", 60)
        commands = (AUDIT, SYSTEM_AUDIT, TRIAGE, "audit --context shop --repo r")
        for command in commands:
            await servers.expect(0, command)

        await shop.api("STREAM.PURGE.JOBS", {"keep": 50})
        for command in commands:
            result = await servers.run(f"lifeboat {command}")
            assert result.code in (10, 11), result
            assert "lost at least 10 messages" in result.stdout, result
        await servers.expect(0, "accept JOBS --context shop --backups b")
        await servers.expect(0, AUDIT)


async def further_loss_of_a_bucket_is_not_accepted(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("KV_carts", max_msgs_per_subject=1)
        await put(shop, range(50))
        await servers.expect(0, f"{BACKUP} b")

        for key in range(10, 20):
            await shop.api("STREAM.PURGE.KV_carts", {"filter": f"KV_carts.{key}"})
        logins = servers.logins()
        await servers.expect(0, f"accept shop/KV_carts {logins} --backups b")
        await put(shop, range(10, 25))
        for command in (AUDIT, SYSTEM_AUDIT, TRIAGE):
            await servers.expect(0, command)

        await shop.api("STREAM.PURGE.KV_carts", {"filter": "KV_carts.40"})
        for audit in (AUDIT, SYSTEM_AUDIT):
            await servers.expect(10, audit, "messages-gone")


async def old_backup_with_newer_messages_is_stale(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await servers.expect(0, "backup stream ORDERS b --context shop")
        manifest = path / "b/lifeboat.json"
        taken_at = datetime.now(UTC) - timedelta(days=8)
        aged = json.loads(manifest.read_text()) | {"taken_at": taken_at.isoformat()}
        manifest.write_text(json.dumps(aged))
        await servers.expect(0, AUDIT)

        await shop.publish("ORDERS", 1)
        await servers.expect(10, AUDIT, "critical r1-stream", "backup-stale")
        await servers.expect(0, f"{AUDIT} --max-age 32d")


@slow
async def missing_replica_fails_the_audit_on_three_nodes(path: Path) -> None:
    async with Servers(path, 3, accounts=SHOP, version="2.12.8") as servers:
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        await shop.publish("ORDERS", 3)
        await servers.expect(0, "audit --context shop")

        # Without a spare server, this version reports an error, and removes the replica.
        cluster = (await shop.api("STREAM.INFO.ORDERS"))["cluster"]
        peer = {"peer": cluster["replicas"][0]["name"]}
        await shop.request("$JS.API.STREAM.PEER.REMOVE.ORDERS", peer)
        text = "critical under-replicated ORDERS"
        await until(lambda: servers.expect(10, "audit --context shop", text))


@slow
async def replica_that_is_not_built_is_inconclusive_on_three_nodes(path: Path) -> None:
    async with Servers(path, 3, accounts=SHOP, version="2.12.8") as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        leader = (await shop.api("STREAM.INFO.ORDERS"))["cluster"]["leader"]
        absent = next(node for node in servers.nodes if node != leader)
        await servers.announce(absent)
        servers.kill(absent)

        shop = await servers.login("shop")
        await update(shop, "ORDERS", num_replicas=3)
        text = f"its replica on {absent} does not have its messages yet"
        await until(lambda: servers.expect(11, "audit --context shop", text))


@slow
async def full_stream_is_blocked_and_full_queue_is_unknown(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", discard="new", max_bytes=20_000)
        await shop.create("JOBS", discard="new", max_msgs=3, retention="workqueue")
        await add_worker(shop, "JOBS")
        await servers.expect(0, f"{BACKUP} b")
        await shop.publish_until_rejected("ORDERS")
        await shop.publish("JOBS", 3)

        result = (await servers.expect(10, f"{TRIAGE} --json")).json
        cases = [(row["case"], row["missing"]) for row in result["streams"]]
        assert cases == [("blocked", ["room"]), ("unknown", [])], result
        assert result["steps"][0]["action"] == "make-room", result

        await update(shop, "ORDERS", max_bytes=10**6)
        await servers.expect(11, TRIAGE, "max_msgs is 3")
        await servers.expect(0, f"{TRIAGE} --allow stream-full:JOBS")


@slow
async def full_tier_is_found_on_three_nodes(path: Path) -> None:
    async def is_usage_reported() -> None:
        stored = (await shop.api("STREAM.INFO.ORDERS"))["state"]["bytes"]
        assert (await shop.api("INFO"))["tiers"]["R3"]["storage"] >= 3 * stored

    async with Servers(path, 3, has_operator=True, accounts=SHOP) as servers:
        tier = {"disk_storage": 10**6, "mem_storage": -1, "streams": -1, "consumer": -1}
        content = {"limits": limits(False) | {"tiered_limits": {"R3": tier}}}
        key = servers.keys["shop"]
        servers.jwts["shop"] = servers.operator.issue(key, "shop", content)
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        for _ in range(100):
            await shop.client.request("ORDERS.x", bytes(5000), 10)
        await servers.expect(0, f"backup system b {servers.logins()}")
        for command in (AUDIT, SYSTEM_AUDIT, TRIAGE):
            assert "tier" not in (await servers.expect(0, command)).stdout

        await shop.publish_until_rejected("ORDERS")
        await until(is_usage_reported)
        for command in (AUDIT, SYSTEM_AUDIT, TRIAGE):
            await servers.expect(10, command, "tier R3 of")


@slow
async def stuck_source_is_found_beside_other_traffic(path: Path) -> None:
    async def probe() -> None:
        sources = (await shop.api("STREAM.INFO.ALL"))["sources"]
        assert any(source["lag"] for source in sources), sources

    async def publish() -> None:
        while True:
            await shop.publish("FLOWING", 1)
            await asyncio.sleep(0.02)

    async with Servers(path, accounts=SHOP, version="2.15.1") as servers:
        shop = await start(servers)
        for stream in ("STUCK", "FLOWING"):
            await shop.create(stream)
        sources = [{"name": "STUCK"}, {"name": "FLOWING"}]
        await shop.create("ALL", sources=sources, max_msg_size=1000)
        await servers.expect(0, f"{BACKUP} b")
        publisher = asyncio.create_task(publish())
        servers.callback(publisher.cancel)
        await servers.expect(0, TRIAGE)

        await shop.client.request("STUCK.x", bytes(5000), 10)
        await shop.publish("STUCK", 5)
        await until(probe)
        for audit in (AUDIT, SYSTEM_AUDIT):
            await servers.expect(11, audit, "whether ALL gets all messages of STUCK")
        await servers.expect(11, TRIAGE, "its source STUCK has")
