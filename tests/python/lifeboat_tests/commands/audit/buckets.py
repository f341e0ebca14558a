"""Cases of the buckets and queues of a client library, whose later writes can hide a loss."""

import asyncio
import json
import os
from pathlib import Path

from nats.js.api import RetentionPolicy

from lifeboat_tests.commands.audit.rollbacks import roll_back
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of, unchecked_streams
from lifeboat_tests.support.relay import add_slow_context
from lifeboat_tests.support.servers import Servers

LOGIN = f"{TRIAGE} --context shop --time-limit 2m"
SOURCES = ("--backups b", "--repo r")


async def save(servers: Servers, number: int) -> None:
    for target in (f"b/{number}", "--repo r"):
        await servers.expect(
            0, f"backup system {target} {servers.logins()} --allow incident"
        )


@slow
async def later_writes_do_not_hide_a_purge(path: Path) -> None:
    async def expect_missed() -> None:
        for source in SOURCES:
            cases = cases_of((await servers.run(f"{LOGIN} {source}")).json)
            assert "healthy" not in cases.values() and len(cases) == 2, (source, cases)

    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        keys = await client.create_key_value(bucket="keys")
        objects = await client.create_object_store("objects")
        for name in ("user.a", "user.b", "other"):
            await keys.put(name, b"1")
            await objects.put(name, b"1")
        await save(servers, 1)
        await objects.put("user.a", b"2")
        await objects.delete("user.b")
        for source in SOURCES:
            (await servers.run(f"{LOGIN} {source}")).expect(0)
        await client.purge_stream("KV_keys", subject="$KV.keys.user.>")
        await client.purge_stream("OBJ_objects", subject="$O.objects.C.>")
        for name in "abcd":
            await keys.put(name, b"1")
            await objects.put(name, b"1")
        await expect_missed()
        await save(servers, 2)
        await expect_missed()


@slow
async def compaction_of_saved_markers_is_no_loss(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        buckets = [
            await client.create_key_value(bucket=f"keys{history}", history=history)
            for history in (1, 5)
        ]
        for keys in buckets:
            for number in range(20):
                await keys.put(f"k{number}", b"1")
            for number in range(5, 20):
                await keys.delete(f"k{number}")
        await save(servers, 1)
        for keys in buckets:
            await keys.put("k0", b"2")
            await keys.purge_deletes(olderthan=-1)
            assert (await keys.status()).values <= 6
        for number in (2, 3):
            for source in SOURCES:
                (await servers.run(f"{LOGIN} {source}")).expect(0)
            await save(servers, number)
        await servers.expect(0, "audit --sys-context sys --backups b")
        for keys in buckets:
            await client.purge_stream(f"KV_{(await keys.status()).bucket}")
        cases = cases_of((await servers.run(f"{LOGIN} --backups b")).expect(10).json)
        assert set(cases.values()) == {"needs-restore"}, cases


@slow
async def chunks_are_missed_whenever_their_object_was_described(path: Path) -> None:
    async def describe(store: str, name: str = "a") -> None:
        body = json.dumps({"name": name, "nuid": "id", "chunks": 3}).encode()
        headers = {"Nats-Rollup": "sub"}
        await client.publish(f"$O.{store}.M.{name}", body, headers=headers)

    async def expect_missed() -> None:
        for source in SOURCES:
            cases = cases_of((await servers.run(f"{LOGIN} {source}")).json)
            healthy = [name for name in cases if cases[name] == "healthy"]
            assert healthy == ["shop/OBJ_renamed"], (source, cases)

    stores = ("uploading", "updated", "shortened", "holed", "renamed")
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        for name in stores:
            await (await client.create_object_store(name)).put("cold", b"1")
            for _ in range(3):
                await client.publish(f"$O.{name}.C.id", b"chunk")
            if name != "uploading":
                await describe(name)
        await save(servers, 1)
        await describe("uploading")
        await save(servers, 2)
        for name, keep in (("uploading", 0), ("updated", 0), ("shortened", 2)):
            await client.purge_stream(
                f"OBJ_{name}", subject=f"$O.{name}.C.id", keep=keep
            )
        await describe("updated")
        await client.delete_msg("OBJ_holed", 4)
        await describe("renamed", "b")
        await client.purge_stream("OBJ_renamed", subject="$O.renamed.M.a")
        for name in stores:
            await (await client.object_store(name)).put("new", b"1")
        await expect_missed()
        await save(servers, 3)
        await expect_missed()


@slow
async def deleted_key_that_has_returned_is_found(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        client = shop.client.jetstream()
        await shop.create("KV_keys", max_msgs_per_subject=5, allow_rollup_hdrs=True)
        await client.publish("KV_keys.a", b"1")
        marker = await client.publish("KV_keys.a", headers={"KV-Operation": "DEL"})
        await shop.publish("KV_keys", 1)
        await save(servers, 1)
        await client.delete_msg("KV_keys", marker.seq)
        await shop.publish("KV_keys", 1)
        for number in (2, 3):
            for source in SOURCES:
                (await servers.run(f"{LOGIN} {source}")).expect(11, "lacks message 2")
            await save(servers, number)


@slow
async def marker_that_a_point_does_not_follow_is_not_checked(path: Path) -> None:
    async def write(name: str, keys: range, *operations: str) -> None:
        for key, operation in ((key, one) for key in keys for one in operations):
            headers = {"KV-Operation": operation}
            await client.publish(f"{name}.{key}", headers=headers)

    # In one bucket the markers are too many, and in the other the values before them.
    names = ("KV_markers", "KV_values", "KV_intact")
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        client = shop.client.jetstream()
        for name in names:
            await shop.create(name, max_msgs_per_subject=5, allow_rollup_hdrs=True)
        await write("KV_markers", range(300), "PUT", "DEL")
        await write("KV_intact", range(300), "PUT", "DEL")
        await write("KV_values", range(2000), "PUT")
        await write("KV_values", range(1), "DEL")
        await save(servers, 1)
        encrypted = f"--repo e --recipient {os.environ['AGE_KEYS'].split()[0]}"
        await servers.expect(0, f"backup system {encrypted} {servers.logins()}")
        await client.delete_msg("KV_markers", 2)
        await client.delete_msg("KV_values", 2001)
        for name in names:
            await shop.publish(name, 3)
        for source in (*SOURCES, "--repo e"):
            result = (await servers.run(f"{LOGIN} {source}")).json
            cases, unchecked = cases_of(result), json.dumps(result["unchecked"])
            passed = [one for one in names if cases[f"shop/{one}"] == "healthy"]
            passed = [one for one in passed if one not in unchecked]
            assert passed == ["KV_intact"], (source, cases, unchecked)


@slow
async def key_that_is_not_counted_in_time_is_unknown(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        keys = await client.create_key_value(bucket="keys", history=5)
        for key in "baaa":
            await keys.put(key, b"1")
        await save(servers, 1)
        await client.purge_stream("KV_keys", subject="$KV.keys.a")
        for key in "acde":
            await keys.put(key, b"2")
        await add_slow_context(servers, b"$JS.API.STREAM.INFO", b'"$KV.keys.a"')
        (await servers.run(f"{LOGIN} --backups b")).expect(11, "lacks 3 messages")
        slow = await servers.run(f"{LOGIN} --backups b".replace("shop", "slow"))
        assert "lacks" not in slow.expect(11, "were not read in time").stdout


@slow
async def expired_keys_are_no_loss(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        keys = await client.create_key_value(bucket="keys", ttl=3, history=2)
        for turn in range(3):
            for number in range(10):
                await keys.put(f"k{turn * 5 + number}", b"1")
                await asyncio.sleep(0.1)
            await save(servers, turn)
            for source in SOURCES if turn == 2 else ():
                await keys.put("k0", b"1")
                (await servers.run(f"{LOGIN} {source}")).expect(0)
        assert (await keys.status()).stream_info.state.first_seq > 1


async def queues_that_were_rolled_back_keep_their_consumers(path: Path) -> None:
    async def work(stream: str, published: int, done: int) -> None:
        shop = await servers.login("shop")
        await shop.publish(stream, published)
        worker = await shop.client.jetstream().pull_subscribe_bind("w", stream)
        for _ in range(done):
            await (await worker.fetch(1, 10))[0].ack_sync()

    async def work_and_save() -> None:
        for name, (_, lost, _) in queues.items():
            await work(name, *lost)
        await save(servers, 1)

    # The jobs that are published and done before the copy, until the backup, and later.
    queues = {
        "REPEATED": ((20, 0), (0, 5), (0, 0)),
        "REUSED": ((5, 5), (5, 5), (8, 0)),
        "PASSED": ((5, 5), (5, 0), (8, 8)),
    }
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for name, (before, _, _) in queues.items():
            await shop.create(name, retention=RetentionPolicy.INTEREST.value)
            await shop.add_consumer(name, "w")
            await work(name, *before)
        await roll_back(servers, work_and_save)
        for name, (_, _, later) in queues.items():
            await work(name, *later)
        result = await servers.run(f"{LOGIN} --backups b")
        lines = {one["stream"]: one["detail"] for one in result.json["streams"]}
        assert "do not delete it" in lines["REPEATED"], lines
        assert "has lost its history" in lines["REUSED"], lines
        assert "start sequence" not in result.stdout, result.stdout
        assert "PASSED" in unchecked_streams(result.json, "workers have finished")
