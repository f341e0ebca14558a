"""Cases of `backup system`, `restore system` and `restore test`."""

import asyncio
import json
import re
import shutil
from pathlib import Path

from nats.errors import TimeoutError as NoResponse

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.paths import ROOT
from lifeboat_tests.support.fixtures import (
    busy,
    check_copies_follow,
    fill,
    log_in,
    read_all,
)
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers


@slow
async def busy_system_returns_after_the_loss_of_every_disk(path: Path) -> None:
    async with Servers(path, nodes=3, has_operator=True) as servers:
        before, logins = await fill(servers), "--sys-context sys --creds-dir creds"
        denied = servers.keys["shop"].credentials({"pub": {"deny": ["$JS.>"]}})
        servers.write("creds/op/shop/a-backup.creds", denied)
        async with busy(servers) as acknowledged:
            saved = await servers.run(f"lifeboat backup system b {logins}")
        saved.expect(0, "3 accounts and 4 JWTs")
        seeds = [f.read_text().splitlines()[5] for f in path.glob("creds/*/*/*")]
        for file in (one for one in (path / "b").rglob("*") if one.is_file()):
            assert not any(seed.encode() in file.read_bytes() for seed in seeds)
            assert file.stat().st_mode & 0o077 == 0, file
        await servers.rebuild()
        (await servers.run(f"lifeboat restore system b {logins} --dry-run")).expect(0)
        assert len(list(path.glob("n1/jwt/*.jwt"))) == 1
        triage = "lifeboat triage --sys-context sys --backups b --json"
        steps = (await servers.run(triage)).expect(10).json["steps"]
        commands = [step["command"] for step in steps if step["command"]]
        assert [command.split()[1] for command in commands] == ["restore", "triage"]
        for command in commands:
            (await servers.run(command)).expect(0)
        after = await read_all(servers)
        assert after.keys() == before.keys()
        for key, payloads in acknowledged.items():
            assert len(after[key]) >= len(before[key])
            assert after[key] == payloads[: len(after[key])], key
        for client in (await log_in(servers)).values():
            assert await client.api("CONSUMER.INFO.ORDERS.worker")
        await check_copies_follow(servers)


@slow
async def restore_test_checks_copies_across_accounts(path: Path) -> None:
    async with Servers(path) as servers:
        await fill(servers)
        async with busy(servers):
            saved = await servers.run(f"lifeboat backup system b {servers.logins()}")
        saved.expect(0)
        test = (await servers.run("lifeboat restore test b --json")).expect(0).json
        checks = {one["stream"]: json.dumps(one["checks"]) for one in test["streams"]}
        assert len(checks) == 6
        assert "new messages from shop/ORDERS" in checks["billing/SALES"]
        assert "new messages from billing/ORDERS" in checks["shop/INVOICES"]
        # This adds a later mirror to the backup of its account.
        await check_copies_follow(servers)
        shutil.rmtree(path / "b/billing/SALES")
        resume = "lifeboat backup account b/billing --resume --context billing"
        (await servers.run(resume)).expect(0)
        failed = await servers.run("lifeboat restore test b")
        failed.expect(10, "will not receive the next")
        await servers.rebuild()
        restore = f"lifeboat restore system b {servers.logins()} --dry-run"
        (await servers.run(restore)).expect(12, "will not receive the next")


@slow
async def jobs_that_move_between_accounts_are_in_the_backup(path: Path) -> None:
    async def work(source: Plain, target: Plain) -> None:
        while not saving.done():
            try:
                job = await source.client.request(
                    "$JS.API.CONSUMER.MSG.NEXT.JOBS.worker", b"1", old_style=True
                )
            except NoResponse:
                continue
            await target.client.request("DONE.x", job.data, timeout=30)
            await job.ack_sync(timeout=30)
            await asyncio.sleep(0.005)

    async with Servers(path, accounts=("a", "b")) as servers:
        await servers.start()
        (one, other), jobs = (await log_in(servers)).values(), set()
        for client in (one, other):
            await client.create("JOBS", retention="workqueue")
            await client.create("DONE")
            await client.add_consumer("JOBS", "worker")
            jobs |= set(await client.publish("JOBS", 400))
        command = f"lifeboat backup system b {servers.logins()} --jobs 1"
        saving = asyncio.ensure_future(servers.run(command))
        await asyncio.gather(work(one, other), work(other, one))
        (await saving).expect(0)
        await servers.rebuild()
        (await servers.run(f"lifeboat restore system b {servers.logins()}")).expect(0)
        content = await read_all(servers)
        assert content["a", "DONE"] and content["b", "DONE"]
        assert {job for payloads in content.values() for job in payloads} == jobs


@slow
async def account_without_a_login_is_named(path: Path) -> None:
    async with Servers(path) as servers, Servers(path / "other") as other:
        await fill(servers, has_copies=False)
        await fill(other, has_copies=False)
        backup = f"lifeboat backup system {servers.logins('shop', 'billing')}"
        lack = "account stats has 1 stream"
        (await servers.run(f"{backup} b")).expect(12, lack)
        for command in ("verify b", "info b"):
            (await servers.run(f"lifeboat {command}")).expect(12, lack)
        foreign = "--context other/nats/context/stats.json"
        (await servers.run(f"{backup} c {foreign}")).expect(12, lack, "another system")
        (await servers.run(f"{backup} d --exclude-account stats")).expect(0)
        (await servers.run("lifeboat verify d/shop")).expect(0)
        (await servers.run(f"{backup} e --include shop/NOTHING")).expect(2)
        wrong = await servers.run("lifeboat backup system f --sys-context shop")
        wrong.expect(14, "does not belong to the system account")
        await servers.rebuild()
        restore = f"lifeboat restore system b {servers.logins()}"
        (await servers.run(restore)).expect(12, lack)


@slow
async def no_data_reaches_another_account(path: Path) -> None:
    async with Servers(path) as servers:
        before = await fill(servers)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await servers.rebuild()
        restore = f"lifeboat restore system b {servers.logins()}"
        swap(path / "b/shop", path / "b/billing")
        (await servers.run("lifeboat verify b")).expect(13, "not of account shop")
        (await servers.run(f"{restore} --all-or-nothing")).expect(15)
        assert not await read_all(servers)
        swap(path / "b/shop", path / "b/billing")
        swap(path / "nats/context/shop.json", path / "nats/context/billing.json")
        servers.links.remove(("stats", "billing"))
        await servers.rebuild()
        (await servers.run(restore)).expect(12, "ALL receives no new messages")
        triage = await servers.run("lifeboat triage --sys-context sys")
        triage.expect(11, "stats/ALL: it does not hear from its upstream")
        assert await read_all(servers) == before
        record = path / "b/lifeboat-system.json"
        record.write_text(record.read_text().replace('"shop": {', '"shoq": {'))
        (await servers.run(restore)).expect(13, "SHA-256")
        record.write_text('{"version": 3}')
        (await servers.run(restore)).expect(16)


def swap(one: Path, other: Path) -> None:
    spare = one.rename(one.with_name("spare"))
    other.rename(one)
    spare.rename(other)


async def resumed_restore_accepts_no_stream_that_was_created_again(path: Path) -> None:
    async with Servers(path) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await servers.rebuild()
        first = await servers.run(f"lifeboat restore system b {servers.logins('shop')}")
        first.expect(12, "account billing", "no login")
        shop, _, stats = (await log_in(servers)).values()
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 3)
        await stats.create("ORDERS")
        await stats.add_consumer("ORDERS", "worker")
        await stats.publish("ORDERS", 30)
        restore = f"lifeboat restore system b {servers.logins()}"
        resumed = (await servers.run(f"{restore} --resume --json")).expect(12).json
        refused = [n for n, one in resumed["accounts"].items() if one["not_restorable"]]
        assert refused == ["stats"], resumed
        replace = f"{restore} --if-exists replace --include stats/ORDERS"
        (await servers.run(f"{replace} --include shop/TYPO")).expect(2, "shop/TYPO")
        (await servers.run(replace)).expect(0)
        assert list(path.glob("b-replaced-*/stats/ORDERS/backup.json"))
        (await servers.run(f"{restore} --resume")).expect(0)
        assert await read_all(servers) == before


@slow
async def newer_and_foreign_jwts_are_not_replaced(path: Path) -> None:
    async with Servers(path, has_operator=True) as servers:
        before = await fill(servers, has_copies=False)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await servers.rebuild()
        system, expected = await servers.login("sys"), dict(servers.jwts)
        expected["shop"] = servers.issue("shop")
        for jwt in (expected["shop"], servers.issue("billing", age=9999)):
            await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)
        (await servers.run(f"lifeboat restore system b {servers.logins()}")).expect(0)
        for name, key in servers.keys.items():
            assert (path / f"n1/jwt/{key.public}.jwt").read_text() == expected[name]
        assert await read_all(servers) == before
    async with Servers(path / "other", has_operator=True) as other:
        await other.start(pushes=False)
        refused = await other.run(f"lifeboat restore system ../b {other.logins()}")
        refused.expect(15, "no key of these servers' operator")
        assert len(list(path.glob("other/n1/jwt/*.jwt"))) == 1


@slow
async def permissions_in_the_manual_suffice(path: Path) -> None:
    manual = ROOT / "docs/reference/connections.md"
    _, of_account, _of_restores, of_system = manual.read_text().split("```text")
    async with Servers(path, has_operator=True) as servers:
        await fill(servers)
        for name, key in servers.keys.items():
            allowed = re.findall(
                r'"(\$.+?)"', of_system if name == "sys" else of_account
            )
            rules = {"pub": {"allow": allowed}, "sub": {"allow": ["_INBOX.>"]}}
            servers.write(f"least/{name}.creds", key.credentials(rules))
        system = "--sys-context sys --sys-creds least/sys.creds"
        backup = f"lifeboat backup system b {system} --creds-dir least"
        (await servers.run(backup)).expect(0)
        for command in ("triage", "audit"):
            (await servers.run(f"lifeboat {command} {system} --backups b")).expect(0)
        await servers.rebuild()
        restore = f"lifeboat restore system b {system} --creds-dir creds"
        (await servers.run(restore)).expect(0)
        assert "Violation" not in (path / "n1.log").read_text()


@slow
async def streams_return_to_their_clusters(path: Path) -> None:
    async def read_places() -> dict[str, tuple[str, object]]:
        shop = await servers.login("shop")
        infos = {name: await shop.api(f"STREAM.INFO.{name}") for name in homes}
        return {
            name: (info["cluster"]["name"], info["config"].get("placement"))
            for name, info in infos.items()
        }

    async with Servers(path, nodes=4, accounts=("shop",)) as servers:
        servers.clusters = {"n1": "east", "n2": "east", "n3": "west", "n4": "west"}
        await servers.start()
        shop, homes = await servers.login("shop"), {"A": "east", "B": "west"}
        for name, cluster in homes.items():
            await shop.create(name, num_replicas=2, placement={"cluster": cluster})
            await shop.publish(name, 5)
            config = (await shop.api(f"STREAM.INFO.{name}"))["config"]
            await shop.api(f"STREAM.UPDATE.{name}", config | {"placement": None})
        places, before = await read_places(), await read_all(servers)
        assert places == {name: (cluster, None) for name, cluster in homes.items()}
        for place in ("b", "--repo r"):
            await servers.expect(0, f"backup system {place} {servers.logins()}")
        for place in ("b", "--repo r"):
            await servers.rebuild()
            await servers.expect(0, f"restore system {place} {servers.logins()}")
            assert (await read_places(), await read_all(servers)) == (places, before)
        servers.clusters = dict.fromkeys(servers.nodes, "east")
        await servers.rebuild()
        await servers.expect(0, f"restore system b {servers.logins()}", "B (from west)")
        assert await read_all(servers) == before
