"""A restore with `--keep-newer`, and `republish`, lose no message and repeat none."""

import asyncio
import base64
import json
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

VERSIONS = ("2.10.26", "2.15.1")
REPLACE = f"restore stream b --if-exists replace {SHOP}"
KEEP = f"{REPLACE} --keep-newer"


async def stored(shop: Plain, stream: str) -> list[Json]:
    """Returns the messages with their sequences, subjects, headers and times."""
    state = (await shop.api(f"STREAM.INFO.{stream}"))["state"]
    sequences = range(max(state["first_seq"], 1), state["last_seq"] + 1)
    found = [await shop.api(f"STREAM.MSG.GET.{stream}", {"seq": n}) for n in sequences]
    return [response["message"] for response in found if response]


async def put(shop: Plain, subject: str, value: str, **headers: str) -> None:
    headers = {name.replace("_", "-"): text for name, text in headers.items()}
    response = await shop.client.request(subject, value.encode(), 5, headers=headers)
    assert "error" not in json.loads(response.data), response.data


async def values(shop: Plain, stream: str) -> list[tuple[str, str]]:
    return [
        (message["subject"], base64.b64decode(message["data"]).decode())
        for message in await stored(shop, stream)
    ]


@slow
async def purged_stream_keeps_its_sequences_and_its_mirror(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            await shop.create("COPY", mirror={"name": "ORDERS"})
            await add_worker(shop, "ORDERS")
            payloads = await shop.publish("ORDERS", 6)
            await consume(shop, "ORDERS", 4)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            payloads += await shop.publish("ORDERS", 2)
            await shop.wait_for("COPY", payloads)
            saved = await stored(shop, "ORDERS")
            await shop.api("STREAM.PURGE.ORDERS")
            payloads += await shop.publish("ORDERS", 3)
            await consume(shop, "ORDERS", 2)
            newer = await stored(shop, "ORDERS")

            await servers.expect(15, f"{REPLACE} --dry-run", "by 3 newer messages")
            await servers.expect(0, KEEP, "keeps 3 newer", "2 messages from COPY")
            assert await stored(shop, "ORDERS") == saved + newer
            await servers.expect(0, f"{KEEP} --no-tally")
            assert await stored(shop, "ORDERS") == saved + newer
            unfinished = {*payloads[4:8], payloads[-1]}
            assert set(await consume(shop, "ORDERS", 5)) == unfinished
            await shop.wait_for("COPY", await shop.publish("ORDERS", 1))


async def mirror_that_is_ahead_of_a_new_stream_needs_the_plan(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        payloads = await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        payloads += await shop.publish("ORDERS", 5)
        await expect_messages(shop, "COPY", payloads)
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        newer = await shop.publish("ORDERS", 3)

        harm = "up to sequence 25, but other messages take the sequences after 20"
        account = "restore account . --include ORDERS --if-exists replace --keep-newer"
        await servers.expect(15, f"{account} {SHOP}", harm, "lifeboat triage --apply")
        assert await shop.read("ORDERS") == newer

        await servers.expect(0, KEEP, "it gets 5 messages from COPY")
        await expect_messages(shop, "ORDERS", payloads + newer)
        await expect_messages(shop, "COPY", payloads + newer)


async def stream_that_began_again_follows_its_backup(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            payloads = await shop.publish("ORDERS", 4)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await shop.api("STREAM.DELETE.ORDERS")
            await shop.create("ORDERS")
            # Its publisher has missed the acknowledgement of the last message.
            await put(shop, "ORDERS.x", payloads[-1], Nats_Msg_Id=payloads[-1])
            payloads += await shop.publish("ORDERS", 6)
            newer = (await stored(shop, "ORDERS"))[1:]

            for _ in range(2):
                await servers.expect(0, KEEP)
                assert await shop.read("ORDERS") == payloads
            kept = (await stored(shop, "ORDERS"))[4:]
            assert [message.pop("seq") for message in kept] == list(range(5, 11))
            assert kept == [{k: v for k, v in m.items() if k != "seq"} for m in newer]


async def old_disk_keeps_its_messages_and_gets_the_later_ones(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop, disk = await start(servers), servers.directory / "n1"
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 4)
        await asyncio.to_thread(servers.stop)
        shutil.copytree(disk, path / "old")
        shop = await start(servers)
        await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": 2})
        payloads += await shop.publish("ORDERS", 3)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        servers.kill(wipe=".")
        (path / "old").rename(disk)
        shop = await start(servers)
        payloads += await shop.publish("ORDERS", 5)

        await servers.expect(0, f"{REPLACE} --dry-run", "by 5 newer messages")
        await servers.expect(0, KEEP, "gets 3 messages of the backup back")
        assert await shop.read("ORDERS") == payloads


async def newest_value_of_a_key_wins(path: Path) -> None:
    config = {"max_msgs_per_subject": 2, "allow_rollup_hdrs": True}
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("KEYS", **config)
            for key in "aabbc":
                await put(shop, f"KEYS.{key}", "old")
            await servers.expect(0, f"backup stream KEYS b {SHOP}")
            await shop.api("STREAM.DELETE.KEYS")
            await shop.create("KEYS", **config)
            await put(shop, "KEYS.a", "new")
            await put(shop, "KEYS.b", "purged", Nats_Rollup="sub")

            await servers.expect(0, KEEP)
            assert await values(shop, "KEYS") == [
                ("KEYS.a", "old"),
                ("KEYS.c", "old"),
                ("KEYS.a", "new"),
                ("KEYS.b", "purged"),
            ]


async def source_of_a_bucket_overwrites_no_newer_value(path: Path) -> None:
    config = {"max_msgs_per_subject": 1, "allow_rollup_hdrs": True}
    transform = {"src": "$KV.defaults.>", "dest": "$KV.site.>"}
    source = {"name": "KV_defaults", "subject_transforms": [transform]}

    async def expect_values(*expected: str) -> None:
        async def probe() -> None:
            assert [value for _, value in await values(shop, "KV_site")] == [*expected]

        await until(probe)

    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("KV_defaults", subjects=["$KV.defaults.>"], **config)
        await shop.create(
            "KV_site", subjects=["$KV.site.>"], sources=[source], **config
        )
        await put(shop, "$KV.defaults.color", "saved")
        await expect_values("saved")
        await servers.expect(0, f"backup stream KV_site b {SHOP}")
        await put(shop, "$KV.defaults.limit", "copied")
        await expect_values("saved", "copied")
        await put(shop, "$KV.site.limit", "own")
        await shop.api("STREAM.PURGE.KV_site", {"filter": "$KV.site.color"})

        await servers.expect(15, KEEP, "restore keys")
        await servers.expect(0, f"restore keys b '>' {SHOP}")
        await expect_values("own", "saved")


async def limits_evict_the_oldest_or_refuse_the_restore(path: Path) -> None:
    for discard in ("old", "new"):
        (path / discard).mkdir()
        async with shop_servers(path / discard, VERSIONS[1]) as servers:
            shop = await start(servers)
            await shop.create("ORDERS", max_msgs=5, discard=discard)
            saved = await shop.publish("ORDERS", 4)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await shop.api("STREAM.PURGE.ORDERS")
            newer = await shop.publish("ORDERS", 3)

            if discard == "old":
                await servers.expect(0, KEEP, "evict the oldest 2 messages")
                assert await shop.read("ORDERS") == saved[2:] + newer
            else:
                await servers.expect(15, KEEP, "no room for 2 messages")
                newer += await shop.publish("ORDERS", 1)
                await servers.expect(0, f"{KEEP} --set max_msgs=10")
                assert await shop.read("ORDERS") == saved + newer


async def abort_upload(shop: Plain, backup: Path) -> None:
    """Begins a restore and sends no chunk. The killed one can have got further."""
    await shop.api("STREAM.DELETE.ORDERS")
    request = json.loads((backup / "backup.json").read_text())
    # Followers would create an empty stream after a while.
    request["config"] |= {"subjects": ["unused"], "num_replicas": 1}
    assert (await shop.api("STREAM.RESTORE.ORDERS", request))["deliver_subject"]


@slow
async def killed_replacement_keeps_the_newer_messages(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1], nodes=3) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        payloads = await shop.publish("ORDERS", 4)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        # The first kill leaves only a reserved name, and the second an unfinished stream.
        for advisory in ("DELETED", "RESTORE_COMPLETE"):
            await shop.api("STREAM.DELETE.ORDERS")
            await shop.create("ORDERS", num_replicas=3)
            newer = await shop.publish("ORDERS", 3)
            subject = f"$JS.EVENT.ADVISORY.STREAM.{advisory}.ORDERS"
            events = await shop.client.subscribe(subject)
            restore = await servers.spawn(f"lifeboat {KEEP}")
            await events.next_msg(60)
            restore.kill()
            await restore.wait()

            if advisory == "DELETED":
                await until(lambda: abort_upload(shop, path / "b"))

            await until(lambda: servers.expect(0, KEEP))
            assert await shop.read("ORDERS") == payloads + newer
            assert await shop.streams() == ["ORDERS"]


async def probe_of_a_killed_restore_is_ignored_and_deleted(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("lifeboat-placement-9c1fde5a")

        await servers.expect(0, f"backup account b {SHOP}")
        saved = [entry.name for entry in (path / "b").iterdir() if entry.is_dir()]
        assert saved == ["ORDERS"]
        await servers.expect(
            0, f"audit --backups b {SHOP} --allow-single-replica ORDERS"
        )

        await servers.expect(0, f"restore account b {SHOP} --if-exists skip")
        assert await shop.streams() == ["ORDERS"]


async def republished_messages_are_added_once(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("ORDERS")
            for number in range(40):
                await put(shop, f"ORDERS.{number % 20}", "same", Number=str(number))
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await shop.api("STREAM.PURGE.ORDERS", {"seq": 31})
            await put(shop, "ORDERS.3", "same")

            republish = f"republish b {SHOP}"
            await servers.expect(0, f"{republish} --dry-run", "30 messages would be")
            await servers.expect(0, f"{republish} --subject ORDERS.3", "2 messages pub")
            await servers.expect(0, republish, "28 messages published")
            await servers.expect(0, republish, "0 messages published", "had 40")
            headers = [m.get("hdrs", "") for m in await stored(shop, "ORDERS")][11:]
            texts = [base64.b64decode(block).decode() for block in headers]
            numbers = [int(text.split("Number: ")[1].split()[0]) for text in texts]
            assert numbers == [3, 23, *(n for n in range(30) if n % 20 != 3)]

            await servers.expect(0, KEEP, "gets 0 messages of the backup back")
            assert len(await stored(shop, "ORDERS")) == 41


async def republished_value_replaces_no_newer_one(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("KEYS", max_msgs_per_subject=1)
        await shop.create("OTHER", max_msgs=1)
        for key in "ab":
            await put(shop, f"KEYS.{key}", "old")
        await servers.expect(0, f"backup stream KEYS b {SHOP}")
        await shop.api("STREAM.PURGE.KEYS")
        await put(shop, "KEYS.a", "new")

        republish = f"republish b {SHOP}"
        await servers.expect(15, f"{republish} --stream OTHER", "does not listen on")
        await servers.expect(0, republish, "a key has a newer value")
        assert await values(shop, "KEYS") == [("KEYS.a", "new"), ("KEYS.b", "old")]
        await servers.expect(0, f"{republish} --force")
        assert await values(shop, "KEYS") == [("KEYS.b", "old"), ("KEYS.a", "old")]
