"""Cases of streams that have gone back, and whose new messages hide that."""

import asyncio
import shutil
from base64 import b64decode
from collections.abc import Awaitable, Callable
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of
from lifeboat_tests.commands.triage.copies import (
    ACCOUNTS,
    COPIES,
    begin,
    publish,
    wait_until_connected,
)
from lifeboat_tests.support.fixtures import follow_triage
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers, upstream

LOGINS = f"{TRIAGE} --context shop --context billing --time-limit 2m"


async def put(servers: Servers, keys: str) -> None:
    shop = await servers.login("shop")
    for key in keys.split():
        await shop.request(f"KEYS.{key}")


async def roll_back(servers: Servers, lost: Callable[[], Awaitable[None]]) -> None:
    """Takes the disk of shop back to the time before `lost` ran."""
    disk, snapshot = (
        servers.directory / "n1/jetstream/shop",
        servers.directory / "snapshot",
    )
    servers.stop()
    shutil.copytree(disk, snapshot)
    await servers.start()
    await lost()
    servers.stop()
    shutil.rmtree(disk)
    shutil.copytree(snapshot, disk)
    await servers.start()


@slow
async def bucket_with_an_old_value_is_found(path: Path) -> None:
    async def update_and_save() -> None:
        await put(servers, "cold hot hot")
        for target in ("b/1", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")
        await put(servers, "hot")
        (await servers.run(f"{LOGINS} --backups b")).expect(0)

    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        await (await servers.login("shop")).create("KEYS", max_msgs_per_subject=1)
        await put(servers, "first cold last hot")
        await roll_back(servers, update_and_save)
        await put(servers, "hot " * 6)
        for source in ("--backups b", "--repo r"):
            (await servers.run(f"{LOGINS} {source}")).expect(11, "as after a rollback")
        audit = await servers.run("lifeboat audit --context shop --backups b")
        assert "as after a rollback" in audit.stdout, audit.stdout
        # The next backups do not hide it.
        for target in ("b/2", "--repo r"):
            await servers.run(f"lifeboat backup system {target} {servers.logins()}")
        for source in ("--backups b", "--repo r"):
            result = (await servers.run(f"{LOGINS} {source}")).json
            assert cases_of(result)["shop/KEYS"] != "healthy", (source, result)


async def lose_values(path: Path, history: int, lost: str, later: str) -> None:
    """Loses some values in a rollback. No removed message returns."""

    async def update_and_save() -> None:
        await put(servers, lost)
        for target in ("b/1", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")
        await put(servers, later)
        for source in ("--backups b", "--repo r"):
            result = (await servers.run(f"{LOGINS} {source}")).expect(0)
            assert "rolled back" not in result.stdout, result.stdout

    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("KEYS", max_msgs_per_subject=history, allow_rollup_hdrs=True)
        await put(servers, "cold hot hot hot hot")
        await roll_back(servers, update_and_save)
        await put(servers, later)
        for source in ("--backups b", "--repo r"):
            (await servers.run(f"{LOGINS} {source}")).expect(11, "as after a rollback")
        audit = await servers.run("lifeboat audit --context shop --backups b")
        assert "as after a rollback" in audit.stdout, audit.stdout
        # The next backups do not hide it. Points do not count the values of a key.
        for target in ("b/2", "--repo r"):
            await servers.run(f"lifeboat backup system {target} {servers.logins()}")
        for source in ("--backups b", "--repo r")[: 1 if "young" in later else 2]:
            result = await servers.run(f"{LOGINS} {source}")
            assert cases_of(result.json)["shop/KEYS"] != "healthy", (source, result)


@slow
async def value_that_nothing_has_replaced_is_missed(path: Path) -> None:
    busy = "hot " * 6
    await asyncio.gather(
        lose_values(path / "older", 3, "cold hot", busy),
        lose_values(path / "gone", 1, "young hot", f"{busy} other"),
        lose_values(path / "short", 3, "young hot", f"{busy} young"),
    )


@slow
async def values_that_were_not_compared_are_named(path: Path) -> None:
    keys = " ".join(f"k{number}" for number in range(300))
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        await (await servers.login("shop")).create("KEYS", max_msgs_per_subject=1)
        await put(servers, f"cold {keys}")
        for target in ("b", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")
        await put(servers, keys)
        for source, is_named in (("--backups b", False), ("--repo r", True)):
            result = (await servers.run(f"{LOGINS} {source}")).expect(0)
            assert ("were rolled back" in result.stdout) == is_named, result.stdout


async def overtaken_mirror_of_a_bucket_is_found(path: Path) -> None:
    async def wait_for_mirror(last: int) -> None:
        async def probe() -> None:
            info = await (await servers.login("billing")).api("STREAM.INFO.COPY")
            assert info["state"]["last_seq"] == last, info

        await until(probe)

    async def update() -> None:
        await put(servers, "a a a a b")
        await wait_for_mirror(7)
        await asyncio.sleep(0.2)

    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        await (await servers.login("shop")).create("KEYS", max_msgs_per_subject=1)
        mirror = upstream("billing", "shop", "KEYS")
        billing = await servers.login("billing")
        await billing.create("COPY", mirror=mirror, max_msgs_per_subject=1)
        await put(servers, "x y")
        await wait_for_mirror(2)
        (await servers.run(LOGINS)).expect(0)
        await roll_back(servers, update)
        # No sequence from 3 to 7 has a message in both.
        await put(servers, "c c c d d d")
        await wait_for_mirror(8)
        (await servers.run(LOGINS)).expect(11, "is not that of shop/KEYS")
        # Now it has no message of the lost history, and still lacks key c.
        await put(servers, "a b")
        await wait_for_mirror(10)
        (await servers.run(LOGINS)).expect(11, "it lacks message 5 of shop/KEYS")


async def overtake(path: Path, version: str, rounds: int) -> tuple[Json, set[str]]:
    """Returns a triage with only a later backup, and the copies that lack messages."""

    async def flood(count: int) -> None:
        shop = await servers.login("shop")
        for _ in range(count * rounds):
            await shop.client.publish("ORDERS.x", b"filler")
        await shop.client.flush()
        await wait_for_copies(await shop.publish("ORDERS", 1))

    async def wait_for_copies(payloads: list[str]) -> None:
        async def probe() -> None:
            for name in copies:
                body = {"last_by_subj": "ORDERS.x"}
                last = await billing.api(f"STREAM.MSG.GET.{name}", body)
                assert last and b64decode(last["message"]["data"]) == newest

        billing, newest = await servers.login("billing"), payloads[-1].encode()
        await until(probe)

    async def lose() -> None:
        await wait_for_copies(await (await servers.login("shop")).publish("ORDERS", 2))

    copies = COPIES if version == "2.15.1" else {"SOURCED": COPIES["SOURCED"]}
    async with Servers(path, accounts=ACCOUNTS, version=version) as servers:
        await servers.start()
        await (await servers.login("shop")).create("ORDERS")
        for name, config in copies.items():
            await (await servers.login("billing")).create(name, **config)
        await flood(13)
        await roll_back(servers, lose)
        # Sources up to 2.11 go back with their upstream when they have connected.
        await wait_until_connected(servers, copies)
        await (await servers.login("shop")).publish("ORDERS", 2)
        await flood(47)
        servers.stop()
        await servers.start()
        await servers.expect(0, f"backup system b {servers.logins()}")
        result = (await servers.run(f"{LOGINS} --backups b")).json
        billing = await servers.login("billing")
        published = set(await (await servers.login("shop")).read("ORDERS"))
        lacking = [one for one in copies if published - set(await billing.read(one))]
        return result, {f"billing/{one}" for one in lacking}


@slow
async def overtaken_copies_are_found_without_an_earlier_backup(path: Path) -> None:
    found = set()
    for version, rounds in (("2.15.1", 1), ("2.15.1", 40), ("2.10.26", 1)):
        result, lacking = await overtake(path / f"{version}-{rounds}", version, rounds)
        cases = cases_of(result)
        assert {one for one in cases if cases[one] != "healthy"} == lacking, result
        found |= lacking
    assert len(found) == len(COPIES), found


@slow
async def source_that_has_copied_twice_is_found(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await begin(servers)
        await servers.expect(0, "backup stream ORDERS b --context shop")
        await servers.expect(0, "restore stream b --if-exists replace --context shop")
        servers.stop()
        await servers.start()
        await publish(servers, 1)
        copied = await (await servers.login("billing")).read("SOURCED")
        assert len(copied) == 41, len(copied)
        (await servers.run(LOGINS)).expect(
            11, "of shop/ORDERS a second time", "wait two minutes"
        )


@slow
async def mirror_that_was_set_back_is_salvaged_and_not_read(path: Path) -> None:
    async def wait_for_end(last: int) -> None:
        async def probe() -> None:
            info = await shop.api("STREAM.INFO.COPY")
            assert info["state"]["last_seq"] == last and info["mirror"]["active"] >= 0

        shop = await servers.login("shop")
        await until(probe)

    async def salvage(code: int, name: str) -> None:
        await servers.expect(code, f"salvage {disk} --out {name}", "was set back")
        printed = (await servers.expect(code, f"cat {name}/shop/COPY")).stdout
        assert [one for one in payloads if one in printed] == payloads, printed

    async with Servers(path, accounts=("shop",), version="2.12.8") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        payloads = await shop.publish("ORDERS", 10)
        await wait_for_end(10)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.stop()
        streams = path / "n1/jetstream/shop/streams"
        shutil.copytree(streams / "ORDERS", path / "snapshot")
        await servers.start()
        payloads += await (await servers.login("shop")).publish("ORDERS", 10)
        await wait_for_end(20)
        servers.stop()
        shutil.rmtree(streams / "ORDERS")
        shutil.copytree(path / "snapshot", streams / "ORDERS")
        await servers.start()
        await wait_for_end(10)
        audit = await servers.run("lifeboat audit --context shop --backups b")
        assert audit.code != 0 and "was set back" in audit.stdout, audit
        await wait_for_end(10)
        servers.stop()
        disk = shutil.copytree(path / "n1", path / "first")
        await salvage(0, "whole")
        await servers.start()
        await wait_for_end(10)
        await (await servers.login("shop")).publish("ORDERS", 3)
        await wait_for_end(13)
        # A reader moves it ahead again, and it then has no surplus.
        await (await servers.login("shop")).api("STREAM.MSG.GET.COPY", {"seq": 3})
        result = (await servers.run(f"{TRIAGE} --context shop --backups b")).expect(11)
        assert "keep a copy of its disk" in result.stdout, result.stdout
        servers.stop()
        disk = path / "n1"
        await salvage(12, "mixed")


@slow
async def copies_wait_for_an_upstream_that_is_refused(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.12.8") as servers:
        shop, _ = await begin(servers)
        saved = await shop.read("ORDERS")
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        await (await servers.login("shop")).create("ORDERS")
        await publish(servers, 3, ())
        resume = f"restore system b {servers.logins()} --resume"
        await servers.expect(15, resume, "can be ahead of its upstream")
        await follow_triage(servers, "--backups b")
        await publish(servers, 2)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        published = await shop.read("ORDERS")
        assert published[:20] == saved
        for name in COPIES:
            assert await billing.read(name) == published, name


async def copies_in_the_same_account_wait_too(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        await shop.wait_for("COPY", await shop.publish("ORDERS", 20))
        await servers.expect(0, "backup account b --context shop")
        await servers.rebuild()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        restore = "restore account b --context shop"
        await servers.expect(15, restore, "can be ahead of its upstream")
        assert await shop.streams() == ["ORDERS"]
