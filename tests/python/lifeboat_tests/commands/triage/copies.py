"""Cases of mirrors and sources whose upstream in another account has gone back."""

import asyncio
import shutil
from collections.abc import Iterable
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.fixtures import follow_triage, read_all
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Result, Servers, upstream

COPIES: dict[str, Json] = {
    "MIRROR": {"mirror": upstream("billing", "shop", "ORDERS")},
    "SOURCED": {"sources": [upstream("billing", "shop", "ORDERS")]},
}
ACCOUNTS = ("shop", "billing")
# Older servers reset the last sequence of a mirror that is ahead, and damage it.
RESETS_MIRRORS = VERSION.startswith(("2.10.", "2.11.", "2.12."))


async def publish(servers: Servers, count: int, copies: Iterable[str] = COPIES) -> None:
    payloads = await (await servers.login("shop")).publish("ORDERS", count)
    billing = await servers.login("billing")
    for name in copies:
        await billing.wait_for(name, payloads[-1:])


async def wait_until_connected(servers: Servers, copies: Iterable[str]) -> None:
    """After a start, `active` is -1 until a copy has reached its upstream."""

    async def probe() -> None:
        for name in copies:
            info = await billing.api(f"STREAM.INFO.{name}")
            links = info.get("sources") or [info["mirror"]]
            assert all(link["active"] > 0 for link in links), info

    billing = await servers.login("billing")
    await until(probe)


async def begin(servers: Servers) -> tuple[Plain, Plain]:
    await servers.start()
    shop, billing = await servers.login("shop"), await servers.login("billing")
    await shop.create("ORDERS")
    for name, config in COPIES.items():
        await billing.create(name, **config)
    await publish(servers, 20)
    return shop, billing


async def triage(servers: Servers) -> Result:
    options = "--backups b --context shop --context billing --time-limit 2m"
    return await servers.run(f"{TRIAGE} {options}")


@slow
async def copies_that_have_skipped_messages_are_found(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await begin(servers)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        servers.stop()
        disk = path / "n1/jetstream/shop"
        shutil.copytree(disk, path / "snapshot")
        await servers.start()
        await publish(servers, 10)
        (await triage(servers)).expect(0)
        servers.stop()
        shutil.rmtree(disk)
        shutil.copytree(path / "snapshot", disk)
        await servers.start()
        if RESETS_MIRRORS:
            # That happens when it has connected.
            await wait_until_connected(servers, COPIES)
        resume = f"restore system b/1 {servers.logins()} --resume"
        await servers.expect(
            12, resume, *(f"billing/{name} is ahead" for name in COPIES)
        )
        cases = cases_of((await triage(servers)).json)
        assert cases["billing/MIRROR"] == "unknown", cases
        ahead = ["SOURCED"] if RESETS_MIRRORS else list(COPIES)
        await publish(servers, 15, ahead)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        published = set(await shop.read("ORDERS"))
        result = (await triage(servers)).json
        for name in ahead:
            skipped = published - set(await billing.read(name))
            # A source up to 2.11 can resume at the end of its upstream.
            assert len(skipped) == 10 or VERSION < "2.12", (name, len(skipped))
            expected = "unknown" if skipped else "healthy"
            assert cases_of(result)[f"billing/{name}"] == expected, result


async def sources_with_unknown_positions_are_named(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        _, billing = await begin(servers)
        await billing.api("STREAM.DELETE.MIRROR")
        await billing.api("STREAM.PURGE.SOURCED")
        await servers.expect(0, f"backup system b {servers.logins()}")
        resume, unknown = "restore system b --resume", "its position is unknown"
        await servers.expect(0, f"{resume} {servers.logins()}")
        alone = f"{resume} {servers.logins('shop')} --include 'shop/*'"
        await servers.expect(12, alone, unknown)
        await publish(servers, 5, ["SOURCED"])
        await servers.expect(0, f"{resume} {servers.logins()}")
        await billing.api("STREAM.PURGE.SOURCED")
        await servers.expect(12, f"{resume} {servers.logins()}", unknown)


async def copies_of_removed_messages_are_not_checked(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        shop, _ = await begin(servers)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await publish(servers, 10)
        unchecked = str((await triage(servers)).json["unchecked"])
        assert "billing/MIRROR" not in unchecked, unchecked
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 5})
        unchecked = str((await triage(servers)).json["unchecked"])
        assert all(f"billing/{name}" in unchecked for name in COPIES), unchecked


async def copies_that_were_created_again_are_not_taken_back(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        shop, billing = await begin(servers)
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 5})
        await servers.expect(0, f"backup system b {servers.logins()}")
        for name, config in COPIES.items():
            await billing.api(f"STREAM.DELETE.{name}")
            await billing.create(name, **config)
            await billing.wait_for(name, await shop.read("ORDERS"))
        result = (await triage(servers)).expect(11).json
        assert not any(step["destructive"] for step in result["steps"]), result


async def empty_upstream_gets_its_sequences_back(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        await shop.api("STREAM.PURGE.ORDERS")
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        resume = f"restore system b {servers.logins()} --resume"
        await servers.expect(15, resume, "it exists, but differs from its backup")
        await follow_triage(servers, "--backups b")
        assert (await shop.request("ORDERS.x"))["seq"] == 21


@slow
async def upstreams_are_restored_before_their_copies(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        shop, billing = await begin(servers)
        await billing.create("A", mirror={"name": "MIRROR"})
        await billing.wait_for("A", await shop.read("ORDERS"))
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await publish(servers, 5, [*COPIES, "A"])
        # These are newer, and lack the imports.
        for name in reversed(ACCOUNTS):
            await servers.expect(0, f"backup account b/{name} --context {name}")
        before = await read_all(servers)
        await servers.rebuild()
        await follow_triage(servers, "--backups b --context shop --context billing")
        assert await read_all(servers) == before
        await publish(servers, 5, [*COPIES, "A"])


@slow
async def mirror_that_takes_no_messages_is_not_healthy(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await shop.create("FULL", mirror={"name": "ORDERS"}, max_msgs=5, discard="new")
        await shop.create("FREE", mirror={"name": "ORDERS"}, max_msgs=5)
        await shop.wait_for("FULL", payloads[:5])
        await shop.wait_for("FREE", payloads[-5:])
        result = (await servers.run(TRIAGE)).expect(11, "it stays at sequence").json
        assert cases_of(result)["shop/FREE"] == "healthy", result
        # The surveys end before they show that it lasts.
        running = asyncio.create_task(servers.run(TRIAGE))
        await asyncio.sleep(2.5)
        servers.processes["n1"].pause()
        cut = await running
        cases = cases_of(cut.json) if cut.code == 11 else {}
        assert cut.code != 0 and cases.get("shop/FULL") != "healthy", cut


@slow
async def filtered_mirror_of_a_rolled_back_upstream_is_found(path: Path) -> None:
    async def publish_pairs(count: int, first: int = 0) -> None:
        shop = await servers.login("shop")
        for number in range(first, first + count):
            await shop.request("ORDERS.y" if number % 4 else "ORDERS.rare", {})
            await shop.publish("ORDERS", 1)

    async def expect_ends(*ends: int) -> None:
        assert len(ends) == len(mirrors), ends
        for name, last in zip(mirrors, ends):
            state = (await billing.api(f"STREAM.INFO.{name}"))["state"]
            assert state["last_seq"] == last, state

    async def expect_found(*ends: int) -> None:
        await until(lambda: expect_ends(*ends))
        result = (await servers.run(f"{logins} --backups b")).expect(11).json
        assert {cases_of(result)[f"billing/{one}"] for one in mirrors} == {"unknown"}
        assert str(result).count("more than it has") >= len(mirrors), result
        # Reading a message would have moved them ahead again.
        await expect_ends(*ends)

    of_shop = upstream("billing", "shop", "ORDERS")
    transforms = [{"src": f"ORDERS.{one}", "dest": f"new.{one}"} for one in "xz"]
    # The last two count just as many lost messages as they have gaps.
    mirrors: dict[str, Json] = {
        "LIMITED": {
            "mirror": of_shop | {"filter_subject": "ORDERS.rare"},
            "max_msgs": 5,
        },
        "FILTERED": {"mirror": of_shop | {"filter_subject": "ORDERS.x"}},
        "RENAMED": {"mirror": of_shop | {"subject_transforms": transforms}},
    }
    contexts = "--context shop --context billing"
    logins = f"{TRIAGE} {contexts} --time-limit 2m"
    async with Servers(path, accounts=ACCOUNTS, version="2.12.8") as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        for name, config in mirrors.items():
            await billing.create(name, **config)
        await publish_pairs(10)
        await until(lambda: expect_ends(17, 20, 20))
        backup = f"lifeboat backup system b --sys-context sys {contexts}"
        (await servers.run(backup)).expect(0)
        servers.stop()
        disk = path / "n1/jetstream/shop"
        shutil.copytree(disk, path / "snapshot")
        await servers.start()
        billing = await servers.login("billing")
        await publish_pairs(9)
        await until(lambda: expect_ends(37, 38, 38))
        unchecked = str((await servers.run(logins)).expect(0).json["unchecked"])
        assert "set back" not in unchecked, unchecked
        servers.stop()
        shutil.rmtree(disk)
        shutil.copytree(path / "snapshot", disk)
        await servers.start()
        billing = await servers.login("billing")
        await expect_found(20, 20, 20)
        for command in (TRIAGE, "lifeboat audit --sys-context sys --json"):
            unchecked = (await servers.run(command)).stdout
            assert "set back" in unchecked, unchecked
        # They follow again, but can't return these messages.
        await (await servers.login("shop")).request("ORDERS.y", {"other": True})
        await publish_pairs(2, first=1)
        await expect_found(20, 25, 25)
        audit = await servers.run("lifeboat audit --context billing --json")
        assert audit.stdout.count("more than it has") == len(mirrors), audit.stdout
