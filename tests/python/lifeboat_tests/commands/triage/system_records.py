"""Cases in which only the record of a system's backup shows a loss, or the JWT of an account changes."""

import asyncio
import shutil
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of
from lifeboat_tests.support.fixtures import fill, follow_triage
from lifeboat_tests.support.jwts import limits
from lifeboat_tests.support.servers import Servers


@slow
async def streams_that_a_backup_lacks_are_missed(path: Path) -> None:
    async with Servers(path) as servers:
        await fill(servers, has_copies=False)
        logins = servers.logins("shop", "stats")
        for place in ("b", "--repo r"):
            await servers.expect(12, f"backup system {place} {logins}")
        shutil.rmtree(path / "b/shop")
        await servers.expect(11, "triage --sys-context sys --backups b", "it lacks")
        await servers.rebuild()
        await servers.run(f"lifeboat backup system --repo r {logins}")
        await follow_triage(servers, "--backups b", codes=(0, 12))
        cases = cases_of((await servers.run(f"{TRIAGE} --backups b")).expect(10).json)
        assert cases == {
            "billing/ORDERS": "needs-salvage",
            "shop/ORDERS": "needs-salvage",
            "stats/ORDERS": "healthy",
        }
        cases = cases_of((await servers.run(f"{TRIAGE} --repo r")).expect(10).json)
        assert cases["billing/ORDERS"] == "needs-salvage", cases
        gone = [f"stream-gone {name}/ORDERS" for name in ("shop", "billing")]
        await servers.expect(10, "audit --sys-context sys --backups b", *gone)
        dismissed = "--accept shop/ORDERS --accept billing/ORDERS"
        await servers.expect(0, f"triage {logins} --backups b {dismissed}")


@slow
async def jwt_that_was_rolled_back_is_pushed_again(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        system, newer = await servers.login("sys"), servers.issue("shop")
        lookup = f"$SYS.REQ.ACCOUNT.{servers.keys['shop'].public}.CLAIMS.LOOKUP"

        async def push(jwt: str) -> None:
            await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)

        await push(newer)
        for place in ("b", "--repo r"):
            await servers.expect(0, f"backup system {place} {servers.logins()}")
        for source in ("--backups b", "--repo r"):
            await push(servers.jwts["shop"])
            backup = f"backup system --repo r {servers.logins()}"
            await servers.expect(0, backup, "an older JWT of account shop")
            audit = f"audit --sys-context sys {source}"
            await servers.expect(10, audit, "jwt-outdated shop")
            assert await follow_triage(servers, source) == ["push-jwts", "triage-again"]
            assert (await system.client.request(lookup, b"", 30)).data.decode() == newer
            await servers.expect(0, f"triage --sys-context sys {source}")


@slow
async def restore_waits_until_its_account_has_jetstream(path: Path) -> None:
    """A server that is loading an account responds as if its JWT had no JetStream."""

    async def push(jwt: str) -> None:
        await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)

    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        await servers.start()
        shop, system = await servers.login("shop"), await servers.login("sys")
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 3)
        await servers.expect(0, "backup stream ORDERS b --context shop")
        await shop.api("STREAM.DELETE.ORDERS")
        content = {"limits": limits(False)}
        await push(servers.operator.issue(servers.keys["shop"], "shop", content))
        restore = "restore stream b --context shop"
        await servers.expect(14, restore, "JetStream not enabled for account")
        requests = await shop.client.subscribe("$JS.API.INFO")
        await shop.client.flush()
        running = asyncio.create_task(servers.expect(0, restore))
        for _ in range(2):
            await requests.next_msg(30)
        await push(servers.issue("shop"))
        await running
        assert await shop.read("ORDERS") == payloads
