"""An audit or a triage that could have missed a loss does not exit with 0."""

import asyncio
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, start
from lifeboat_tests.commands.audit.exit_codes import AUDIT, BACKUP, SHOP, TRIAGE, put
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.restricted import RestrictedServers
from lifeboat_tests.support.servers import Servers

SYSTEM = "--sys-context sys"
REPO_TRIAGE = f"triage {SYSTEM} --context shop --repo r --time-limit 2m"
ADD_POINT = f"lifeboat {BACKUP} --repo r"


async def restart(servers: Servers, copy: tuple[str, str] | None = None) -> Plain:
    """`copy` names a directory, and the one that it replaces while the server is down."""
    await asyncio.to_thread(servers.stop)
    if copy:
        source, target = (servers.directory / name for name in copy)
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
    return await start(servers)


async def roll_back_after_backup(servers: Servers) -> Plain:
    """ORDERS is saved at sequence 30, goes back to 20, and grows to 40."""
    shop = await start(servers)
    await shop.create("ORDERS")
    await shop.publish("ORDERS", 20)
    shop = await restart(servers, ("n1", "snapshot"))
    await shop.publish("ORDERS", 10)
    await servers.expect(0, f"{BACKUP} b/0")
    for command in ("triage", "audit"):
        await servers.expect(0, f"{command} {SYSTEM} --backups b")

    shop = await restart(servers, ("snapshot", "n1"))
    await shop.publish("ORDERS", 20)
    return shop


@slow
async def missing_login_is_a_gap_after_a_restart(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        await roll_back_after_backup(servers)
        for command in ("triage", "triage --apply", "audit"):
            unread = f"{command} {SYSTEM} --backups b"
            await servers.expect(11, unread, "--context for account shop", "[no-login]")
            await servers.expect(11, f"{unread} --allow no-login:OTHER")
            await servers.expect(0, f"{unread} --allow no-login:shop/ORDERS")
        assert not (path / "lifeboat-recovery.json").exists()

        result = (await servers.expect(11, f"triage {SYSTEM} --backups b --json")).json
        assert (result["verdict"], result["steps"]) == ("undecided", []), result
        assert [row["name"] for row in result["findings"]] == ["no-login"], result


async def missing_backups_are_a_gap(path: Path) -> None:
    async with Servers(path, accounts=("shop", "billing")) as servers:
        await servers.start()
        for account in servers.accounts:
            client = await servers.login(account)
            await client.create("ORDERS")
            await client.publish("ORDERS", 3)
        triage = f"triage {servers.logins()}"
        await servers.expect(11, triage, "pass --backups", "[no-backups]")
        await servers.expect(0, f"{triage} --allow no-backups")

        await servers.expect(0, f"{BACKUP} b")
        await servers.expect(11, f"{triage} --backups b", "billing/ORDERS [no-backups]")
        await servers.expect(0, f"{triage} --backups b --allow 'no-backups:billing/*'")


async def denied_read_is_a_gap(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        await roll_back_after_backup(servers)
        await servers.permit({"publish": {"deny": ["$JS.API.STREAM.MSG.GET.*"]}})
        audit = "audit --context ops --backups b"
        await servers.expect(11, audit, "ORDERS [unread-messages]")
        await servers.expect(0, f"{audit} --allow unread-messages")


@slow
async def rollback_is_found_behind_ten_backups(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await roll_back_after_backup(servers)
        for night in range(1, 11):
            await shop.publish("ORDERS", 1)
            await servers.expect(0, f"{BACKUP} b/{night}")
        await servers.expect(10, AUDIT, "messages-gone ORDERS", "b/0/")
        await servers.expect(11, TRIAGE, "b/0/")


@slow
async def recovery_without_logins_takes_those_of_the_backup(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 3)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await shop.api("STREAM.DELETE.ORDERS")

        await servers.expect(
            0, f"triage --apply --yes {SYSTEM} --backups b", "came back"
        )
        assert len(await shop.read("ORDERS")) == 3


async def samples_are_a_gap_between_a_restart_and_a_backup(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("KV_carts", max_msgs_per_subject=1)
        await put(shop, range(600))
        (await servers.run(ADD_POINT)).expect(0)
        await put(shop, range(100))
        await servers.expect(0, f"{REPO_TRIAGE} --details", "not all keys")

        await restart(servers)
        await servers.expect(11, REPO_TRIAGE, "shop/KV_carts [sampled]")
        (await servers.run(ADD_POINT)).expect(0)
        await servers.expect(0, REPO_TRIAGE)


async def older_incidents_are_a_gap(path: Path) -> None:
    async with Servers(path, accounts=SHOP) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        await servers.run(ADD_POINT)
        for first in range(2, 6):
            await shop.api("STREAM.PURGE.ORDERS", {"seq": first})
            await servers.run(ADD_POINT)
        await servers.expect(11, REPO_TRIAGE, "older open incidents")


@slow
async def purge_that_work_has_hidden_is_a_loss_on_an_older_server(path: Path) -> None:
    async with Servers(path, accounts=SHOP, version="2.12.8") as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        await shop.publish("JOBS", 20)
        await servers.run(ADD_POINT)
        await shop.api("STREAM.PURGE.JOBS")
        await servers.run(ADD_POINT)
        await shop.publish("JOBS", 40)
        await consume(shop, "JOBS", 35)
        await servers.run(ADD_POINT)

        await servers.expect(10, "audit --context shop --repo r", "JOBS lost 20")
        await servers.expect(11, REPO_TRIAGE, "JOBS lost 20")
        await servers.expect(0, "accept JOBS --context shop --repo r")
        await servers.expect(0, REPO_TRIAGE)
