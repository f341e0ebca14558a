"""`restore keys` and `restore objects` undo deletions, and leave later writes alone."""

import asyncio
import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path

from nats.js.api import ObjectMeta, ObjectMetaOptions

from lifeboat_tests.advice.fixtures import SHOP, shop_servers, start, update
from lifeboat_tests.commands.keep_newer.messages import KEEP, VERSIONS
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.buckets import contents
from lifeboat_tests.support.link import add_distant_context
from lifeboat_tests.support.plain import Plain, until

CHUNK = 128 << 10


def now() -> str:
    return datetime.now(UTC).isoformat()


async def objects(shop: Plain) -> dict[str, bytes | None]:
    """Also checks that each chunk belongs to an object."""
    store = await shop.client.jetstream().object_store("files")
    infos = await store.list(ignore_deletes=True)
    body = {"subjects_filter": "$O.files.C.>"}
    chunks = (await shop.api("STREAM.INFO.OBJ_files", body))["state"]["subjects"]
    assert chunks == {f"$O.files.C.{info.nuid}": info.chunks for info in infos}
    return {info.name: (await store.get(info.name)).data for info in infos}


async def deleted_keys_return_and_written_ones_stay(path: Path) -> None:
    restore = f"restore keys b 'carts.*' {SHOP}"
    for version, history in zip(VERSIONS, (1, 5)):
        async with shop_servers(path / version, version) as servers:
            js = (await start(servers)).client.jetstream()
            bucket = await js.create_key_value(bucket="shop", history=history)
            for key in ("carts.a", "carts.b", "carts.c", "carts.d", "users.a"):
                await bucket.put(key, b"saved")
            await servers.expect(0, f"backup stream KV_shop b {SHOP}")
            await bucket.delete("carts.a")
            for key in ("carts.b", "carts.c", "users.a"):
                await bucket.purge(key)
            await bucket.put("carts.c", b"later")
            await servers.expect(0, KEEP, "deleted 3 keys", "restore keys")

            counts = "2 keys brought back, 1 unchanged, 1 written since"
            await servers.expect(0, f"{restore} --dry-run", "2 keys would be")
            await servers.expect(0, restore, counts)
            await servers.expect(0, restore, "0 keys brought back, 3 unchanged")
            saved = {f"carts.{name}": b"saved" for name in "abcd"}
            assert await contents(js, "shop") == saved | {"carts.c": b"later"}

            await servers.expect(0, f"{restore} --overwrite --keep-old old")
            assert await contents(js, "shop") == saved
            await servers.expect(0, "cat old", "later")
            await servers.expect(12, f"restore keys b 'cart.*' {SHOP}", "cart.*")
            await servers.expect(2, f"restore objects b a {SHOP}", "restore keys")


async def keys_go_back_to_a_time_in_a_repository(path: Path) -> None:
    restore = f"restore keys KV_shop '>' --repo repo {SHOP}"
    async with shop_servers(path, VERSIONS[1]) as servers:
        js = (await start(servers)).client.jetstream()
        bucket = await js.create_key_value(bucket="shop", history=5)
        for key in ("paid", "edited", "purged"):
            await bucket.put(key, b"saved")
        await servers.expect(0, f"backup account --repo repo {SHOP}")
        await bucket.delete("paid")
        await bucket.put("edited", b"after the point")
        since = now()
        await bucket.put("edited", b"garbage")
        await bucket.delete("edited")
        await bucket.purge("purged")
        await servers.expect(0, f"backup account --repo repo {SHOP}")

        await servers.expect(2, restore, "--since")
        await servers.expect(0, f"{restore} --since {since}", "2 keys brought back")
        expected = {"edited": b"after the point", "purged": b"saved"}
        assert await contents(js, "shop") == expected


@slow
async def objects_return_whole_and_leave_no_chunks(path: Path) -> None:
    names = ("deleted.pdf", "overwritten.pdf", "torn.pdf", "[kept].pdf")
    saved = {name: os.urandom(3 * CHUNK) for name in names}
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            store = await shop.client.jetstream().create_object_store("files")
            infos = {name: await store.put(name, data) for name, data in saved.items()}
            await servers.expect(0, f"backup stream OBJ_files b {SHOP}")
            await store.delete("deleted.pdf")
            await store.put("overwritten.pdf", b"later")
            torn = {"filter": f"$O.files.C.{infos['torn.pdf'].nuid}", "keep": 1}
            await shop.api("STREAM.PURGE.OBJ_files", torn)
            current = saved | {"overwritten.pdf": b"later"}
            del current["deleted.pdf"]

            await servers.expect(0, f"republish b {SHOP}", "1 deleted since")
            assert await objects(shop) == current
            await servers.expect(0, KEEP, "deleted 1 object")
            assert await objects(shop) == current
            await servers.expect(
                0, f"restore objects b deleted.pdf '[kept].pdf' {SHOP}"
            )
            await servers.expect(0, f"restore objects b '*' {SHOP}", "1 written since")
            assert await objects(shop) == saved | current
            await servers.expect(0, f"restore objects b '*' --overwrite {SHOP}")
            assert await objects(shop) == saved


async def object_without_room_is_refused_as_a_whole(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        js = shop.client.jetstream()
        store = await js.create_object_store("files", max_bytes=5 * CHUNK)
        await store.put("old", bytes(3 * CHUNK))
        await servers.expect(0, f"backup stream OBJ_files b {SHOP}")
        await store.delete("old")
        await store.put("new", bytes(3 * CHUNK))

        await servers.expect(15, f"restore objects b old {SHOP}", "no room")
        assert list(await objects(shop)) == ["new"]


async def interrupted_object_leaves_no_chunks(path: Path) -> None:
    data = os.urandom(2_000_000)
    restore = f"restore objects b video {SHOP}"

    async def count_messages() -> int:
        return int((await shop.api("STREAM.INFO.OBJ_files"))["state"]["messages"])

    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        store = await shop.client.jetstream().create_object_store("files")
        options = ObjectMetaOptions(max_chunk_size=400)
        await store.put("video", data, ObjectMeta("video", options=options))
        await servers.expect(0, f"backup stream OBJ_files b {SHOP}")
        whole = await count_messages()
        await store.delete("video")

        # On loopback, the upload could end before the signal.
        await add_distant_context(servers, round_trip=0.5)
        distant = "lifeboat restore objects b video --context distant"
        process = await servers.spawn(distant)
        while await count_messages() == 1:
            assert process.returncode is None
        process.terminate()
        assert await process.wait() == 130
        assert await count_messages() == 1

        await servers.expect(0, restore)
        assert await objects(shop) == {"video": data}
        assert await count_messages() == whole


async def objects_of_other_clients_return_whole(path: Path) -> None:
    """nats.net adds an empty chunk, and nats.js updates metadata without a rollup."""
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        js = shop.client.jetstream()
        store = await js.create_object_store("files")
        data, subject = os.urandom(CHUNK), "$O.files.M.YQ=="
        nuid = (await store.put("a", data)).nuid
        await js.publish(f"$O.files.C.{nuid}", b"")
        meta = json.loads((await js.get_last_msg("OBJ_files", subject)).data or b"")
        await js.publish(subject, json.dumps(meta | {"description": "signed"}).encode())
        empty = meta | {"name": "b", "nuid": "empty", "size": 0, "chunks": 0}
        await js.publish("$O.files.C.empty", b"")
        await js.publish("$O.files.M.Yg==", json.dumps(empty).encode())
        await servers.expect(0, f"backup stream OBJ_files b {SHOP}")

        for repair in (KEEP, f"restore objects b a b {SHOP}"):
            await shop.api("STREAM.PURGE.OBJ_files")
            await servers.expect(0, repair)
            await js.get_last_msg(
                "OBJ_files", f"$O.files.C.{(await store.get_info('b')).nuid}"
            )
            assert (await store.get_info("a")).description == "signed"
        chunks = await js.get_msg(
            "OBJ_files", (await js.stream_info("OBJ_files")).state.first_seq
        )
        assert chunks.data == data


async def key_keeps_its_remaining_time_and_a_rejected_one_is_not_counted(
    path: Path,
) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        js = shop.client.jetstream()
        await js.create_key_value(bucket="shop", max_value_size=1024)
        await update(shop, "KV_shop", allow_msg_ttl=True)
        await js.publish("$KV.shop.large", bytes(1000))
        await js.publish("$KV.shop.token", b"secret", headers={"Nats-TTL": "1h"})
        await servers.expect(0, f"backup stream KV_shop b {SHOP}")
        await shop.api("STREAM.PURGE.KV_shop")
        await asyncio.sleep(1)

        await servers.expect(12, f"restore keys b '>' {SHOP}", "1 key brought back")
        headers = (await js.get_last_msg("KV_shop", "$KV.shop.token")).headers
        assert headers and 3000 < int(headers["Nats-TTL"]) < 3600, headers


@slow
async def schedule_that_has_fired_is_not_published_again(path: Path) -> None:
    async def has_fired() -> None:
        info = await shop.api("STREAM.INFO.PAY", {"subjects_filter": ">"})
        assert info["state"]["subjects"] == {"PAY.due": 1, "PAY.other": 1}

    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        js = shop.client.jetstream()
        await shop.create("PAY", allow_msg_schedules=True, allow_rollup_hdrs=True)
        await js.publish("PAY.other", b"other")
        due = datetime.now(UTC) + timedelta(seconds=5)
        headers = {
            "Nats-Schedule": f"@at {due:%Y-%m-%dT%H:%M:%SZ}",
            "Nats-Schedule-Target": "PAY.due",
        }
        await js.publish("PAY.schedule", b"payment", headers=headers)
        await servers.expect(0, f"backup stream PAY b {SHOP}")
        await until(has_fired)
        await shop.api("STREAM.MSG.DELETE.PAY", {"seq": 1})

        await servers.expect(0, f"republish b --no-tally {SHOP}")
        assert await shop.read("PAY") == ["payment", "other"]
