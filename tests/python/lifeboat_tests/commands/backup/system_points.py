"""Cases of `backup system --repo`."""

import asyncio
import json
import os
import shutil
from collections.abc import Callable
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.fixtures import (
    busy,
    check_copies_follow,
    fill,
    follow_triage,
    read_all,
)
from lifeboat_tests.support.jwts import Json, limits
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers


@slow
async def continuous_backup_outlasts_the_loss_of_the_system(path: Path) -> None:
    async def wait_point(is_it: Callable[[Json], object]) -> Json:
        assert writer.stdout
        while not is_it(point := dict(json.loads(await writer.stdout.readline()))):
            pass
        return point

    async with Servers(path, has_operator=True) as servers:
        await fill(servers)
        repo = "--repo r --sys-context sys --creds-dir creds"
        recipient, identity = os.environ["AGE_KEYS"].split()
        servers.write("key", identity)
        async with busy(servers):
            writer = await servers.spawn(
                f"lifeboat backup system {repo} --every 1s --json --metrics m"
                f" --recipient {recipient} 2>writer.log"
            )
            await wait_point(lambda point: point["number"] == 2)
        await check_copies_follow(servers)
        before = await read_all(servers)
        total = sum(map(len, before.values()))
        await wait_point(
            lambda point: (
                sum(a["point"]["messages"] for a in point["accounts"].values()) == total
            )
        )
        writer.terminate()
        assert await writer.wait() == 0
        await servers.rebuild()
        (await servers.run(f"lifeboat backup system {repo}")).expect(12, "no longer")
        stored = b"".join(f.read_bytes() for f in path.glob("r/system/*/*"))
        assert servers.jwts["shop"].encode() not in stored
        restore = f"lifeboat restore system {repo}"
        (await servers.run(restore)).expect(2, "--identity")
        plan = await servers.expect(10, f"triage {repo}", "--identity KEY_FILE")
        assert "1. Get the key" in plan.stdout, plan.stdout
        (await servers.run(f"{restore} --identity key")).expect(0, "has its state of")
        assert await read_all(servers) == before
        await servers.rebuild()
        (await servers.run(f"{restore} --identity key --at 2")).expect(0)
        await check_copies_follow(servers)


@slow
async def prune_keeps_what_a_purged_account_needs(path: Path) -> None:
    async with Servers(path) as servers:
        before, repo = await fill(servers, False), f"--repo r {servers.logins()}"
        (await servers.run(f"lifeboat backup system {repo}")).expect(0)
        await (await servers.login("shop")).api("STREAM.PURGE.ORDERS")
        stats = await servers.login("stats")
        for code in (10, 0):
            before["stats", "ORDERS"] += await stats.publish("ORDERS", 5)
            (await servers.run(f"lifeboat backup system {repo}")).expect(code)
        await asyncio.sleep(1.1)
        pruned = await servers.run("lifeboat repo prune --repo r --keep 0s --json")
        assert pruned.expect(0).json["removed_points"] == 2
        (await servers.run("lifeboat repo verify --repo r")).expect(0)
        (await servers.run("lifeboat repo list --repo r")).expect(0, "incident")
        audit = await servers.run("lifeboat audit --sys-context sys --repo r")
        audit.expect(10, "messages-gone shop/ORDERS")
        (await servers.run(f"lifeboat restore system {repo}")).expect(15, "last-good")
        await follow_triage(servers, "--repo r")
        assert await read_all(servers) == before
        (await servers.run("lifeboat restore test --repo r --at last-good")).expect(0)
        shutil.rmtree(path / "r/accounts/billing")
        for command in ("verify", "export out --at latest"):
            (await servers.run(f"lifeboat repo {command} --repo r")).expect(
                13, "billing"
            )


@slow
async def old_incidents_cost_no_later_messages(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        payloads = (await fill(servers, has_copies=False))["shop", "ORDERS"]
        backup = f"lifeboat backup system --repo r {servers.logins()}"
        backup += " --allow incident --allow no-streams"
        (await servers.run(backup)).expect(0)
        await (await servers.login("shop")).api("STREAM.MSG.DELETE.ORDERS", {"seq": 5})
        for runs_on in (False, True, True, False):
            (await servers.run(backup)).expect(0)
            payloads += await (await servers.login("shop")).publish("ORDERS", 10)
            (await servers.run(backup)).expect(0)
            await servers.rebuild()
            if runs_on:
                (await servers.run(backup)).expect(0)
            await follow_triage(servers, "--repo r --context shop")
            assert await read_all(servers) == {("shop", "ORDERS"): payloads}
        await servers.expect(0, f"triage --repo r {servers.logins()}")


@slow
async def advised_point_stays_if_the_backup_saves_the_loss(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        backup = f"lifeboat backup system --repo r {servers.logins()}"
        for location in ("r", "r/accounts/shop"):
            (await servers.run(backup)).expect(0)
            await (await servers.login("shop")).api("STREAM.PURGE.ORDERS")
            triage = f"lifeboat triage --repo {location} {servers.logins()} --json"
            steps = (await servers.run(triage)).expect(10).json["steps"]
            (await servers.run(backup)).expect(10)
            for step in steps:
                (await servers.run(step["command"] or "true")).expect(0)
            assert await read_all(servers) == before


@slow
async def accounts_keep_their_states_and_names_in_later_points(path: Path) -> None:
    async with Servers(path, has_operator=True) as servers:
        before = await fill(servers, has_copies=False)
        repo = "--repo r --sys-context sys --creds-dir creds"
        await servers.expect(0, f"backup system {repo}")
        await servers.expect(0, f"backup system {repo} --include 'shop/*'")
        await servers.rebuild()
        await servers.expect(10, f"triage {repo}", "billing/ORDERS")
        await servers.expect(12, f"restore system {repo}", "have not selected it")
        assert await read_all(servers) == before
        await servers.expect(0, f"backup system {repo}")
        await servers.rebuild("jwt")
        await servers.expect(12, f"backup system {repo}", "account shop has streams")
        push = f"restore system {repo} --at latest --only-jwts --include 'shop/*'"
        await servers.expect(0, push, "JWTs that were added: shop")


@slow
async def logins_avoid_a_stopped_server(path: Path) -> None:
    async with Servers(path, nodes=3) as servers:
        await fill(servers, has_copies=False)
        servers.processes["n1"].pause()
        for name in servers.accounts:
            context = json.loads((path / f"nats/context/{name}.json").read_text())
            context["url"] = ",".join([servers.urls[0]] * 9 + servers.urls[1:])
            servers.write(f"nats/context/{name}.json", json.dumps(context))

        async def probe() -> None:
            result = await servers.run(f"lifeboat triage {servers.logins()}")
            assert "2 of 3 members respond" in result.stdout, result
            assert "a login" not in result.stdout, result

        await until(probe, 90)


@slow
async def stream_is_replaced_in_an_account_with_one_tier(path: Path) -> None:
    async with Servers(path, 3, has_operator=True, accounts=("shop",)) as servers:
        tier = {"disk_storage": -1, "mem_storage": -1, "streams": -1, "consumer": -1}
        content = {"limits": limits(False) | {"tiered_limits": {"R3": tier}}}
        key = servers.keys["shop"]
        servers.jwts["shop"] = servers.operator.issue(key, "shop", content)
        before = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await (await servers.login("shop")).api("STREAM.PURGE.ORDERS")
        restore = f"restore system b --if-exists replace {servers.logins()}"
        await servers.expect(0, restore)
        assert await read_all(servers) == before
