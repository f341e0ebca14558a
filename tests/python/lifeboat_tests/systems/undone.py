"""`restore keys` and `restore objects` undo deletions, and leave later writes alone."""

from __future__ import annotations

import os
from datetime import datetime, timezone
from pathlib import Path

from nats.js.kv import KeyValue

from lifeboat_tests.advice.fixtures import SHOP, shop_servers, start
from lifeboat_tests.systems.newer import KEEP, VERSIONS
from lifeboat_tests.systems.plain import Plain

CHUNK = 128 << 10


def now() -> str:
    return datetime.now(timezone.utc).isoformat()


async def contents(bucket: KeyValue) -> dict[str, bytes | None]:
    return {key: (await bucket.get(key)).value for key in await bucket.keys()}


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
            assert await contents(bucket) == saved | {"carts.c": b"later"}

            await servers.expect(0, f"{restore} --overwrite --keep-old old")
            assert await contents(bucket) == saved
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
        assert await contents(bucket) == expected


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
