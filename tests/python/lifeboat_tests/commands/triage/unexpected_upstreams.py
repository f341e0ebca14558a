"""Cases in which an upstream, a surviving disk or the backups are not the expected ones."""

import asyncio
from pathlib import Path

from lifeboat_tests.commands.audit.rollbacks import LOGINS, roll_back
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import GAPS, TRIAGE, cases_of
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.support.fixtures import fill, follow_triage
from lifeboat_tests.support.jwts import Json, limits
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers, upstream

COPIES = (("billing", "MIRROR"), ("billing", "SOURCE"), ("shop", "LOCAL"))
SKIPS = "but that stream has other messages there now"


async def start_with_copies(servers: Servers) -> None:
    await servers.start()
    shop, billing = await servers.login("shop"), await servers.login("billing")
    link = upstream("billing", "shop", "ORDERS")
    await shop.create("ORDERS")
    await shop.create("LOCAL", sources=[{"name": "ORDERS"}])
    await billing.create("MIRROR", mirror=link)
    await billing.create("SOURCE", sources=[link])
    await publish_and_save(servers, "b/1")


async def publish_and_save(servers: Servers, directory: str) -> None:
    payloads = await (await servers.login("shop")).publish("ORDERS", 10)
    for account, name in COPIES:
        await (await servers.login(account)).wait_for(name, payloads)
    for target in (directory, "--repo r"):
        await servers.expect(0, f"backup system {target} {servers.logins()}")


async def delete_copies(servers: Servers) -> None:
    for account, name in COPIES:
        await (await servers.login(account)).api(f"STREAM.DELETE.{name}")


@slow
async def copies_do_not_fit_an_upstream_that_has_outgrown_them(path: Path) -> None:
    async def expect_harms(directory: str, code: int, harms: int) -> None:
        options = f"{servers.logins()} --exclude shop/ORDERS --dry-run"
        result = await servers.expect(code, f"restore system {directory} {options}")
        assert result.stdout.count(SKIPS) == harms, result.stdout
        assert "unknown" not in result.stdout, result.stdout

    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        await roll_back(servers, lambda: publish_and_save(servers, "b/2"))
        await delete_copies(servers)
        await (await servers.login("shop")).publish("ORDERS", 15)
        await expect_harms("b/1", 0, 0)
        await expect_harms("b/2", 12, len(COPIES))

        await servers.rebuild()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 30)
        await expect_harms("b/1", 12, len(COPIES))
        resume = f"restore system b/2 {servers.logins()} --resume"
        await servers.expect(15, resume, "can be ahead of its upstream")
        for backups in ("--backups b", "--repo r"):
            result = (await servers.run(f"{LOGINS} {backups}")).expect(10).json
            assert cases_of(result)["shop/ORDERS"] == "unknown", result
            actions = {step["action"] for step in result["steps"]}
            assert actions == {"decide", "triage-again"}, result
        assert await (await servers.login("billing")).streams() == []


@slow
async def lost_copies_are_restored_with_the_logins_of_their_upstreams(
    path: Path,
) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await billing.api("STREAM.DELETE.MIRROR")
        await shop.publish("ORDERS", 5)
        await follow_triage(servers, "--backups b")
        await billing.wait_for("MIRROR", await shop.read("ORDERS"))


@slow
async def copies_in_repositories_are_restored_after_their_upstreams(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        for account in ACCOUNTS:
            backup = f"backup account --repo {account} --context {account}"
            await servers.expect(0, backup)
        await servers.rebuild()
        options = "--repo billing --repo shop --context shop --context billing"
        # Backups of single accounts lack the imports, which name the upstreams.
        await follow_triage(servers, options, (0, 12))
        shop = await servers.login("shop")
        await shop.publish("ORDERS", 5)
        for account, name in COPIES:
            client = await servers.login(account)
            await client.wait_for(name, await shop.read("ORDERS"))


@slow
async def mirror_is_not_restored_beyond_its_upstream(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await billing.create("MIRROR", mirror=upstream("billing", "shop", "ORDERS"))
        for options in ("b/1", "b/2 --exclude-account shop"):
            await billing.wait_for("MIRROR", await shop.publish("ORDERS", 10))
            await servers.expect(0, f"backup system {options} {servers.logins()}")
        await servers.rebuild()
        await follow_triage(servers, "--backups b --context shop --context billing")
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await billing.wait_for("MIRROR", await shop.publish("ORDERS", 5))
        assert await billing.read("MIRROR") == await shop.read("ORDERS")


@slow
async def source_that_takes_no_messages_is_not_healthy(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, sources = await servers.login("shop"), [{"name": "ORDERS"}]
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await shop.create("FULL", sources=sources, max_msgs=5, discard="new")
        await shop.create("FREE", sources=sources, max_msgs=5)
        await shop.wait_for("FULL", payloads[:5])
        await shop.wait_for("FREE", payloads[-5:])
        result = (await servers.run(TRIAGE)).expect(11, "it takes no messages").json
        assert cases_of(result)["shop/FREE"] == "healthy", result
        for login in ("--sys-context sys", "--context shop"):
            await servers.expect(
                10, f"audit {login}", "no answer: ", "whether FULL gets all messages"
            )


@slow
async def accounts_without_backups_are_named(path: Path) -> None:
    unsaved = "no backup of theirs was found"
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        assert unsaved not in (await servers.run(f"{LOGINS} --backups b")).stdout
        selected = f"backup system part {servers.logins()} --include 'shop/*'"
        await servers.expect(0, selected)
        await servers.expect(
            0, f"backup system rest {servers.logins()} --exclude 'billing/[A-Z]*'"
        )
        await servers.rebuild()
        (path / "empty").mkdir()
        for login in ("--sys-context sys", "--context shop"):
            audit = f"audit {login} --backups empty"
            await servers.expect(11, audit, "no backup was found")
        await follow_triage(servers, "--backups b/shop --context shop")
        for command in ("triage", "audit"):
            for backups in ("b/shop", "part", "rest"):
                arguments = f"{command} --sys-context sys --backups {backups} {GAPS}"
                await servers.expect(0, arguments, f"{unsaved}: billing")


async def resolver_that_lists_no_jwts_is_named(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        for is_full in (True, False):
            servers.has_full_resolver = is_full
            await servers.start(pushes=is_full)
            await (await servers.login("shop")).create("ORDERS")
            for command in ("triage", "audit"):
                result = await servers.run(f"lifeboat {command} --sys-context sys")
                assert ("no resolver has the type" in result.stdout) != is_full, result
            servers.stop()


@slow
async def jwts_of_accounts_without_streams_are_missed(path: Path) -> None:
    async def push(jwt: str) -> None:
        system = await servers.login("sys")
        await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)

    async with Servers(path, has_operator=True, accounts=("shop", "rpc")) as servers:
        key, content = servers.keys["rpc"], {"limits": limits(False)}
        servers.jwts["rpc"] = servers.operator.issue(key, "rpc", content)
        await servers.start()
        await (await servers.login("shop")).create("ORDERS")
        await push(servers.issue("shop"))
        await servers.expect(0, f"backup system b/1 {servers.logins('shop')}")
        servers.stop()
        stored = path / f"n1/jwt/{key.public}.jwt"
        stored.unlink()
        await servers.start(pushes=False)
        audit = "audit --sys-context sys --backups b"
        await servers.expect(0, audit, "account-missing rpc")
        assert (
            "rpc" not in (await servers.expect(0, f"{audit} --accept 'rpc/*'")).stdout
        )
        await push(servers.jwts["shop"])
        await servers.expect(0, f"backup system b/2 {servers.logins('shop')}")
        assert await follow_triage(servers, "--backups b") == [
            "push-jwts",
            "triage-again",
        ]
        assert not stored.exists(), "the step for shop has pushed rpc"
        for command in (audit, "triage --sys-context sys --backups b"):
            await servers.expect(0, command, "only older backups have their JWTs: rpc")


@slow
async def lost_majority_is_restored_if_the_survivor_is_older(path: Path) -> None:
    async def wait_triage(options: str, code: int) -> Json:
        async def probe() -> Json:
            result = (await servers.run(f"{TRIAGE} {options}")).expect(code).json
            assert len(result["streams"]) == 3, result
            return result

        return await until(probe)

    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for name, retention in (
            ("IDLE", "limits"),
            ("LOG", "limits"),
            ("JOBS", "workqueue"),
        ):
            await shop.create(name, num_replicas=3, retention=retention)
            await shop.publish(name, 10)
        await until(lambda: servers.expect(0, f"triage --sys-context sys {GAPS}"))
        await asyncio.to_thread(servers.processes["n1"].stop)
        shop = await servers.login("shop")
        await shop.api("STREAM.PURGE.JOBS")
        for name in ("LOG", "JOBS"):
            await shop.publish(name, 3)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.kill("n2", "n3", wipe=".")
        servers.start_node("n1")
        silent = await wait_triage("--backups b", 11)
        assert set(cases_of(silent).values()) == {"unknown"}, silent
        result = await wait_triage("--backups b --lost n2 --lost n3", 10)
        restored = [
            name for name, case in cases_of(result).items() if case == "needs-restore"
        ]
        assert restored == ["shop/JOBS", "shop/LOG"], result
        actions = [step["action"] for step in result["steps"]]
        assert "copy-store" in actions, actions
        assert any(
            "--include JOBS" in (one["command"] or "") for one in result["steps"]
        ), result


@slow
async def lost_copies_follow_a_new_upstream(path: Path) -> None:
    """A source keeps its saved messages. A mirror has no sequences for them."""
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await delete_copies(servers)
        saved = await shop.read("ORDERS")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        newer = await shop.publish("ORDERS", 15)

        options = "--backups b --accept shop/ORDERS --context shop --context billing"
        await follow_triage(servers, options)
        newer += await shop.publish("ORDERS", 1)
        for account, name in COPIES:
            await (await servers.login(account)).wait_for(name, newer)
        assert await shop.read("LOCAL") == await billing.read("SOURCE") == saved + newer
        assert await billing.read("MIRROR") == await shop.read("ORDERS") == newer
