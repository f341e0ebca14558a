"""Cases of `audit` and `triage` with several accounts."""

import asyncio
import json
import re
import shlex
import shutil
import time
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.fixtures import busy, fill, follow_triage, log_in, read_all
from lifeboat_tests.support.jwts import Json, limits
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers, upstream

# Many cases show what the system account finds without backups or logins.
GAPS = "--allow no-backups --allow no-login"
TRIAGE = f"lifeboat triage --sys-context sys --json {GAPS}"


def unchecked_streams(result: Json, reason: str) -> set[str]:
    """Returns the streams that are listed as not checked for this reason."""
    lines = [row["what"] for row in result["unchecked"] if reason in row["what"]]
    # A name can be followed by a count and a backup, in parentheses.
    lists = (re.sub(r" \(.*?\)", "", line).split(": ")[-1] for line in lines)
    return {name for names in lists for name in names.split(", ")}


def cases_of(result: Json) -> dict[str, str]:
    return {f"{s['account']}/{s['stream']}": s["case"] for s in result["streams"]}


async def wait_triage(servers: Servers, options: str, code: int) -> Json:
    async def probe() -> Json:
        return (await servers.run(f"{TRIAGE} {options}")).expect(code).json

    return await until(probe)


@slow
async def lost_resolver_needs_no_deletion(path: Path) -> None:
    async with Servers(path, nodes=3, has_operator=True) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        shop = await servers.login("shop")
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 5)
        await servers.rebuild(wipe="jwt")
        result = await wait_triage(servers, "--backups b", 10)
        assert set(cases_of(result).values()) == {"blocked"}, result
        assert not any(step["destructive"] for step in result["steps"])
        audit = await servers.run("lifeboat audit --sys-context sys --backups b")
        assert "stream-gone" not in audit.expect(10, "account-missing shop").stdout
        backup = await servers.run(f"lifeboat backup system c {servers.logins()}")
        backup.expect(12, "lack its JWT")
        replace = f"lifeboat restore system b {servers.logins()} --if-exists replace"
        (await servers.run(f"{replace} --dry-run")).expect(12, "still have its streams")
        for step in result["steps"]:
            if step["action"] == "push-jwts":
                (await servers.run(step["command"])).expect(0)
                (await servers.run(replace)).expect(15, "restart")
            elif step["action"] == "restart-node":
                servers.kill(step["node"])
                servers.start_node(step["node"])
        await wait_triage(servers, "--backups b", 0)
        assert await read_all(servers) == before


async def silent_node_is_removed_only_when_declared_lost(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        shop = await servers.login("shop")
        await shop.create("AUDIT", placement={"tags": ["n3"]})
        await shop.publish("AUDIT", 5)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        (await servers.run(f"{TRIAGE} --lost n3")).expect(2, "is running")
        servers.processes["n3"].pause()
        result = await wait_triage(servers, "--backups b", 11)
        assert cases_of(result) == {"shop/AUDIT": "unknown", "shop/ORDERS": "unknown"}
        assert [s["action"] for s in result["steps"]] == ["check-node", "triage-again"]
        servers.kill("n3")

        async def probe() -> Json:
            result = await wait_triage(servers, "--backups b --lost n3", 10)
            assert cases_of(result)["shop/AUDIT"] == "needs-restore", result
            return result

        result = await until(probe)
        assert result["streams"][1]["missing"] == ["node-removal", "spare-node"]
        steps = {step["action"]: step for step in result["steps"]}
        order = "fence-node remove-node add-node restore sync-disks"
        actions = [step["action"] for step in result["steps"]]
        assert actions == [*order.split(), "triage-again"]
        assert steps["add-node"]["tags"] == ["n3"]
        removal = json.loads(shlex.split(steps["remove-node"]["command"])[3])
        assert removal["peer"] == "n3" and steps["remove-node"]["destructive"]
        audit = await servers.run("lifeboat audit --sys-context sys --backups b --json")
        kinds = {one["kind"] for one in audit.expect(10).json["findings"]}
        assert {"meta-member-gone", "quorum-at-risk", "no-spare"} <= kinds, kinds
        assert "stream-unreachable" in kinds and "stream-gone" not in kinds
        assert audit.json["meta_group"]["survives"] == 0


@slow
async def backup_from_before_a_loss_is_restored_with_its_mirror(path: Path) -> None:
    async with Servers(path) as servers:
        await servers.start()
        (shop, billing, _), name = (await log_in(servers)).values(), "a'$(id)[x]"
        await shop.create(name)
        await billing.create("SALES", mirror=upstream("billing", "shop", name))
        await billing.wait_for("SALES", await shop.publish(name, 20))
        (await servers.run(f"lifeboat backup system b/1 {servers.logins()}")).expect(0)
        (await servers.run(f"{TRIAGE} --backups b")).expect(0)
        await billing.wait_for("SALES", await shop.publish(name, 5))
        before = await read_all(servers)
        await shop.api(f"STREAM.DELETE.{name}")
        await shop.create(name)
        later = await servers.run(f"lifeboat backup system b/2 {servers.logins()}")
        later.expect(0)
        audit = await servers.run("lifeboat audit --sys-context sys --backups b")
        audit.expect(10, "mirror-ahead billing/SALES", f"messages-gone shop/{name}")
        alone = f"--include 'shop/*' --if-exists replace --dry-run {servers.logins()}"
        plan = await servers.run(f"lifeboat restore system b/1 {alone}")
        plan.expect(15, "its mirror billing/SALES is at sequence 25")
        result = (await servers.run(f"{TRIAGE} --backups b")).expect(10).json
        assert cases_of(result)["billing/SALES"] == "unknown", result
        await follow_triage(servers, "--backups b")
        assert await read_all(servers) == before
        await billing.wait_for("SALES", await shop.publish(name, 2))
        again = await servers.run(f"{TRIAGE} --backups b")
        assert not any(step["destructive"] for step in again.json["steps"]), again


@slow
async def full_storage_and_emptied_streams_are_not_called_healthy(path: Path) -> None:
    async with Servers(path) as servers:
        servers.jetstream = {"max_file_store": 1_000_000}
        await fill(servers, has_copies=False)
        shop = await servers.login("shop")
        audit = "lifeboat audit --sys-context sys --metrics m"
        before = await servers.run(f"{audit} --details")
        before.expect(10, "r1-stream stats/ORDERS")
        assert "storage-full" not in before.stdout
        assert 'stream="ORDERS",account="shop"} 0' in (path / "m").read_text()
        (await servers.run(TRIAGE)).expect(0)
        await shop.client.request("ORDERS.x", bytes(980_000), timeout=30)
        (await servers.run(audit)).expect(10, "critical storage-full")
        (await servers.run(TRIAGE)).expect(10, "max_file_store")
        await servers.rebuild(wipe="jetstream/shop/streams/ORDERS/msgs")
        result = (await servers.run(TRIAGE)).expect(11).json
        assert list(cases_of(result).values()) == ["unknown", "healthy", "healthy"]
        await servers.rebuild()
        (await servers.run(TRIAGE)).expect(11, "--backups")


@slow
async def stream_that_does_not_start_is_missed_and_salvaged(path: Path) -> None:
    async with Servers(path) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        shop = await servers.login("shop")
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 5)
        servers.kill()
        servers.write("n1/jetstream/shop/streams/ORDERS/meta.sum", "0" * 16)
        await servers.start()
        backup = await servers.run(f"lifeboat backup system c {servers.logins()}")
        backup.expect(12, "shop/ORDERS")
        await follow_triage(servers, "--backups b --context shop")
        assert await read_all(servers) == before


@slow
async def losses_are_told_from_the_work_of_limits(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        bucket = {"max_msgs_per_subject": 1, "allow_rollup_hdrs": True}
        configs: dict[str, Json] = {"KV_purged": bucket, "KV_used": bucket}
        configs |= {"RING": {"max_msgs": 20}, "ALL": {"sources": [{"name": "NEW"}]}}
        expected = dict.fromkeys(["KV_used", "RING"], "healthy")
        expected |= dict.fromkeys(["KV_purged", "PURGED", "NEW"], "needs-restore")
        expected |= dict.fromkeys(["GAPS", "OUTGROWN", "ALL"], "unknown")

        async def put(stream: str, keys: int) -> None:
            for key in range(keys):
                await shop.client.request(f"{stream}.{key}", b"value", timeout=30)

        for stream in expected:
            await shop.create(stream, **configs.get(stream, {}))
            await put(stream, 20)
        await shop.wait_for("ALL", await shop.publish("NEW", 1))
        (await servers.run(f"lifeboat backup system b/1 {servers.logins()}")).expect(0)
        await shop.api("STREAM.PURGE.PURGED")
        await put("KV_used", 20)
        await put("RING", 30)
        (await servers.run(f"lifeboat backup system b/2 {servers.logins()}")).expect(0)
        for stream, keys in {"KV_purged": 1, "OUTGROWN": 50}.items():
            await shop.api(f"STREAM.PURGE.{stream}")
            await put(stream, keys)
        await shop.api("STREAM.MSG.DELETE.GAPS", {"seq": 7})
        await shop.api("STREAM.DELETE.NEW")
        await shop.create("NEW")
        result = (await servers.run(f"{TRIAGE} --backups b --context shop")).json
        assert {s["stream"]: s["case"] for s in result["streams"]} == expected, result
        chosen = {s["stream"]: s["backup"] for s in result["streams"]}
        assert chosen["PURGED"]["path"] == "b/1/shop/PURGED"
        await put("NEW", 3)
        (await servers.run(f"lifeboat backup system b/3 {servers.logins()}")).expect(0)
        dismissed = f"{TRIAGE} --backups b --accept shop/NEW"
        assert cases_of((await servers.run(dismissed)).json)["shop/NEW"] == "healthy"
        await servers.rebuild()
        again = cases_of((await servers.run(dismissed)).json)
        assert again["shop/NEW"] == "needs-restore"


@slow
async def unusable_jwts_are_not_taken_for_lost_data(path: Path) -> None:
    async with Servers(path, has_operator=True) as servers:
        await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        system, shop = await servers.login("sys"), await servers.login("shop")
        expiry = int(time.time()) + 3
        for name, expires in {"shop": expiry, "billing": 0}.items():
            key, content = servers.keys[name], {"limits": limits(name == "shop")}
            jwt = servers.operator.issue(key, name, content, expires=expires)
            await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)

        async def has_expired() -> None:
            # A JWT is still valid during the second of its expiry.
            assert int(time.time()) > expiry and shop.client.is_closed

        await until(has_expired)
        result = await servers.run(f"{TRIAGE} --backups b")
        result.expect(10, "shop has an expired JWT", "billing no longer has JetStream")
        assert not any(step["command"] for step in result.json["steps"])
        await servers.expect(10, "audit --sys-context sys", "shop: its JWT has expired")
        dismissed = f"{TRIAGE} --backups b --accept 'shop/*' --accept 'billing/*'"
        (await servers.run(dismissed)).expect(0, "account shop is accepted as deleted")


@slow
async def streams_of_the_global_account_move_to_a_named_one(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        user = {"user": "shop", "password": "secret-shop"}
        servers.extra_config = {
            "accounts": {"sys": servers.account_config("sys")},
            "authorization": {"users": [user]},
        }
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("FILES")
        payloads = await shop.publish("FILES", 30)
        servers.stop()
        for stream in path.glob("n?/jetstream/$G/streams/FILES"):
            disk = stream.parents[3]
            shutil.copytree(disk, path / f"copy-{disk.name}")
        servers.extra_config = {}
        await servers.start()

        advice = (await servers.expect(10, "triage --sys-context sys")).stdout
        salvage, restore, purge = re.findall(r"with `([^`]+)`", advice)
        (await servers.run(salvage.replace("DISK...", "copy-*"))).expect(0)
        (await servers.run(restore.replace("NAME", "shop"))).expect(0)
        assert purge == "nats server account purge '$G'"
        await (await servers.login("sys")).request("$JS.API.ACCOUNT.PURGE.$G")

        assert await (await servers.login("shop")).read("FILES") == payloads
        await until(lambda: servers.expect(0, f"triage --sys-context sys {GAPS}"))


@slow
async def single_server_gets_its_jwts_back(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("a", "b")) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        before["a", "ORDERS"] += await (await servers.login("a")).publish("ORDERS", 5)
        await servers.rebuild(wipe="jwt")
        await follow_triage(servers, "--backups b")
        assert await read_all(servers) == before


@slow
async def backup_of_a_damaged_leader_is_incomplete(path: Path) -> None:
    async def elect() -> None:
        cluster = (await shop.api("STREAM.INFO.ORDERS"))["cluster"]
        if cluster.get("leader") != "n3":
            await shop.api("STREAM.LEADER.STEPDOWN.ORDERS")
            await asyncio.sleep(1)
        assert cluster.get("leader") == "n3"

    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        # With this limit, a block has a few of these messages.
        await shop.create("ORDERS", num_replicas=3, max_bytes=120_000)
        for _ in range(20):
            await until(lambda: shop.client.request("ORDERS.x", bytes(5000), 30))
        await wait_triage(servers, "", 0)
        servers.processes["n3"].stop()
        for name in ("2.blk", "index.db"):
            (path / "n3/jetstream/shop/streams/ORDERS/msgs" / name).unlink()
        servers.start_node("n3")
        shop = await servers.login("shop")
        await until(elect)
        config = (await shop.api("STREAM.INFO.ORDERS"))["config"]
        await shop.api("STREAM.UPDATE.ORDERS", config | {"max_bytes": -1})
        async with busy(servers):
            backup = await servers.run(f"lifeboat backup system b {servers.logins()}")
            triage = await servers.run(TRIAGE)
        backup.expect(12, "has more messages than its leader")
        assert cases_of(triage.json) == {"shop/ORDERS": "needs-salvage"}, triage


@slow
async def newer_messages_of_a_replaced_stream_are_kept(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await servers.rebuild(wipe="jetstream/shop/streams/ORDERS/msgs")
        shop = await servers.login("shop")
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 5)
        await follow_triage(servers, "--backups b")
        assert await read_all(servers) == before
        (await servers.run(f"{TRIAGE} --backups b --context shop")).expect(0)


@slow
async def replica_ahead_of_an_empty_majority_is_salvaged(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS", num_replicas=3)
        await wait_triage(servers, "", 0)
        # From 2.12 on, servers without any log elect no leader. Snapshots have one.
        for node in ("n1", "n2"):
            shutil.copytree(path / node, path / "snapshots" / node)
        before = {("shop", "ORDERS"): await shop.publish("ORDERS", 20)}
        await wait_triage(servers, "", 0)
        servers.stop()
        for node in ("n1", "n2"):
            shutil.rmtree(path / node)
            (path / "snapshots" / node).rename(path / node)
            servers.start_node(node)

        async def probe() -> None:
            info = await (await servers.login("shop")).api("STREAM.INFO.ORDERS")
            assert info["cluster"].get("leader") and not info["state"]["messages"], info

        await until(probe)
        servers.start_node("n3")
        await wait_triage(servers, "", 10)
        assert "salvage" in await follow_triage(servers, "--context shop")
        await wait_triage(servers, "", 0)
        assert await read_all(servers) == before
