"""Ordinary situations in which the plan of `triage` has to be right."""

import resource
from pathlib import Path

from lifeboat_tests.commands.marks import linux_only, slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of, wait_triage
from lifeboat_tests.disasters.draw import Disaster
from lifeboat_tests.disasters.run import survive
from lifeboat_tests.support.fixtures import fill, follow_triage, read_all
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.relay import add_slow_context
from lifeboat_tests.support.servers import Servers

AUDIT = "audit --sys-context sys"


def actions_of(result: Json) -> list[str]:
    return [step["action"] for step in result["steps"]]


@slow
async def lost_region_is_replaced_while_the_other_runs(path: Path) -> None:
    disaster = Disaster.parse("working,working,working,lost,lost,lost")
    operator = await survive(path, disaster, "2.12.8")
    assert "stop-node" not in operator.actions, operator.actions


@slow
async def last_disk_is_copied_beside_an_empty_and_a_lost_server(path: Path) -> None:
    operator = await survive(path, Disaster.parse("working,empty,lost"))
    assert operator.actions[0] == "copy-store", operator.actions


@slow
async def full_server_restarts_without_losing_its_memory(path: Path) -> None:
    operator = await survive(path, Disaster.parse("full"))
    assert operator.actions == ["make-room", "back-up", "restart-node", "restore"]


@linux_only
@slow
async def full_disk_is_reported_or_not_checked(path: Path) -> None:
    async with Servers(path / "old", accounts=("shop",), version="2.12.8") as servers:
        await fill(servers, has_copies=False)
        (await servers.run(TRIAGE)).expect(0, "whether a disk is full")
        await servers.expect(10, AUDIT, "whether a disk is full")
    async with Servers(path / "new", accounts=("shop",), version="2.15.1") as servers:
        await fill(servers, has_copies=False)
        process = servers.processes["n1"].child
        assert process
        resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (100_000, 100_000))
        await (await servers.login("shop")).publish_until_rejected("ORDERS")
        await servers.expect(10, AUDIT, "write-failed shop/ORDERS")
        await servers.expect(10, f"{AUDIT} --context shop", "write-failed ORDERS")
        result = (await servers.run(TRIAGE)).expect(10).json
        assert actions_of(result) == ["make-room", "restart-node", "triage-again"]


@slow
async def account_is_blamed_for_reservations_that_its_servers_reject(
    path: Path,
) -> None:
    config = {"num_replicas": 3, "max_bytes": 20 << 20}
    # 2.12.8 counts a new stream once, but for each replica when it is edited.
    for version, admitted in (("2.12.8", "AB"), ("2.15.1", "A")):
        async with Servers(path / version, nodes=3, version=version) as servers:
            accounts = {name: servers.account_config(name) for name in servers.keys}
            accounts["billing"]["jetstream"] = {"max_file": 100 << 20}
            servers.extra_config = {"accounts": accounts}
            await servers.start()
            shop, billing = await servers.login("shop"), await servers.login("billing")
            for name in "AB":
                await shop.create(name, **config)
                body = {"name": name, **config}
                response = await billing.request(f"$JS.API.STREAM.CREATE.{name}", body)
                assert ("error" not in response) == (name in admitted), response
            if admitted == "AB":
                response = await billing.request("$JS.API.STREAM.UPDATE.B", body)
                assert "error" in response, response
            for name in admitted:
                await billing.api(f"STREAM.DELETE.{name}")

            await servers.expect(0, "backup account b --context shop")
            restore = "restore account b --context billing"
            result = await servers.expect(15, restore, "the account allows")
            assert "max_file_store" not in result.stderr, result


async def full_account_is_not_healthy(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        accounts = {name: servers.account_config(name) for name in servers.keys}
        accounts["shop"]["jetstream"] = {"max_file": 500_000}
        servers.extra_config = {"accounts": accounts}
        await fill(servers, has_copies=False)
        (await servers.run(TRIAGE)).expect(0)
        await (await servers.login("shop")).publish_until_rejected("ORDERS")
        await servers.expect(10, AUDIT, "critical storage-full", "account shop uses")
        await servers.expect(10, "audit --context shop", "critical storage-full")
        result = (await servers.run(TRIAGE)).expect(10).json
        assert actions_of(result) == ["make-room", "triage-again"]
        assert result["streams"][0]["missing"] == ["room"]


async def full_account_delays_only_its_own_restores(path: Path) -> None:
    async with Servers(path, accounts=("shop", "billing")) as servers:
        accounts = {name: servers.account_config(name) for name in servers.keys}
        accounts["shop"]["jetstream"] = {"max_file": 500_000}
        servers.extra_config = {"accounts": accounts}
        before = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        shop, billing = await servers.login("shop"), await servers.login("billing")
        for client in (shop, billing):
            await client.api("STREAM.DELETE.ORDERS")
        await shop.create("BALLAST")
        await shop.publish_until_rejected("BALLAST")
        await follow_triage(servers, "--backups b", codes=(0, 10))
        assert await billing.read("ORDERS") == before["billing", "ORDERS"]
        assert await shop.streams() == ["BALLAST"]


@slow
async def unused_stream_is_no_sign_of_empty_servers(path: Path) -> None:
    async with Servers(path, 3, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await (await servers.login("shop")).create("UNUSED", num_replicas=3)
        await wait_triage(servers, "", 0)
        servers.stop()
        await servers.start()
        await wait_triage(servers, "", 0)
        servers.kill("n3")
        assert "copy-store" not in actions_of(await wait_triage(servers, "", 11))


@slow
async def silence_about_dropped_messages_is_unknown(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        servers.stop()
        await servers.start()
        await add_slow_context(servers, b"$JS.API.STREAM.INFO", b"deleted_details")
        result = await servers.run(f"{TRIAGE} --context slow")
        result.expect(11, "dropped damaged messages of shop/ORDERS")


async def dropped_messages_are_reported_until_dismissed(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        payloads = (await fill(servers, has_copies=False))["shop", "ORDERS"]
        servers.kill()
        block = path / "n1/jetstream/shop/streams/ORDERS/msgs/1.blk"
        intact = payloads[12].encode()
        block.write_bytes(block.read_bytes().replace(intact, intact.upper()))
        await servers.start()
        (await servers.run(TRIAGE)).expect(0, "have dropped damaged messages")
        result = await wait_triage(servers, "--context shop", 11)
        assert "n1 has dropped damaged" in result["streams"][0]["detail"]
        _, acceptance = result["steps"][0]["answers"]
        (await servers.run(acceptance["steps"][0]["command"])).expect(0)


async def recreated_stream_is_a_choice_and_both_answers_end(path: Path) -> None:
    for kind in ("repair", "accept"):
        await answer_about_recreated_stream(path / kind, kind)


async def answer_about_recreated_stream(path: Path, kind: str) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        backup = f"lifeboat backup system --repo r {servers.logins()}"
        (await servers.run(backup)).expect(0)
        shop = await servers.login("shop")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        newer = await shop.publish("ORDERS", 1)
        await servers.run(backup)
        result = await wait_triage(servers, "--repo r --context shop", 11)
        assert actions_of(result) == ["decide", "triage-again"]
        decision = result["steps"][0]
        (await servers.run(decision["command"])).expect(0, "ORDERS")
        (answer,) = (each for each in decision["answers"] if each["kind"] == kind)
        for step in answer["steps"]:
            (await servers.run(step["command"] or "true")).expect(0)
        earlier = before["shop", "ORDERS"] if kind == "repair" else []
        assert await shop.read("ORDERS") == earlier + newer
        await wait_triage(servers, "--repo r --context shop", 0)


async def late_backup_does_not_undo_a_restore(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        backup = f"lifeboat backup system --repo r {servers.logins()}"
        (await servers.run(backup)).expect(0)
        shop = await servers.login("shop")
        await shop.api("STREAM.PURGE.ORDERS")
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 2)
        await servers.run(backup)
        triage = f"{TRIAGE} --repo r --context shop"
        plan = (await servers.run(triage)).json
        # Publishers and backups continue while the user reads the plan.
        before["shop", "ORDERS"] += await shop.publish("ORDERS", 2)
        await servers.run(backup)
        for _ in range(2):
            for step in plan["steps"][0]["answers"][0]["steps"]:
                (await servers.run(step["command"] or "true")).expect(0)
            before["shop", "ORDERS"] += await shop.publish("ORDERS", 4)
            (await servers.run(triage)).expect(0)
        assert await read_all(servers) == before


@slow
async def hundreds_of_lost_streams_fit_a_screen(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for number in range(500):
            await shop.create(f"S{number}")
            await shop.publish(f"S{number}", 1)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        options = "--backups b --time-limit 2m"
        text = (await servers.expect(10, f"triage {servers.logins()} {options}")).stdout
        assert "and 488 more were deleted or lost" in text.splitlines()[0], text
        assert "500 streams" in text.splitlines()[1], text
        assert sum(len(line) // 120 + 1 for line in text.splitlines()) <= 30, text
        await follow_triage(servers, options)
        assert len(cases_of(await wait_triage(servers, options, 0))) == 500
