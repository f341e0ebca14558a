"""`triage --apply` asks before it destroys anything, and ends with a healthy system."""

import json
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.disasters.attendant import Kill
from lifeboat_tests.disasters.draw import Disaster
from lifeboat_tests.disasters.run import survive_with_apply
from lifeboat_tests.paths import ROOT
from lifeboat_tests.support.fixtures import fill, read_all
from lifeboat_tests.support.servers import Servers
from lifeboat_tests.support.terminal import terminal

APPLY = "lifeboat triage --apply --backups b"
SAMPLES = ROOT / "tests/compat/samples"


async def answer(servers: Servers, code: int, *answers: str) -> str:
    with terminal(servers, f"{APPLY} {servers.logins()}") as session:
        for text in answers:
            assert await session.next_question(), session.output
            session.answer(text)
        assert not await session.next_question(), session.output
        assert await session.exit_code() == code, session.output
        return session.output


async def nothing_is_destroyed_without_a_terminal_and_a_yes(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        shop = await servers.login("shop")
        await shop.api("STREAM.PURGE.ORDERS")

        piped = await servers.run(f"sh -c 'yes | {APPLY} {servers.logins()}'")
        piped.expect(10, "comes back", "needs a terminal, or --yes")
        await answer(servers, 10, "", "n")
        assert await shop.read("ORDERS") == []

        before["shop", "ORDERS"] += await shop.publish("ORDERS", 3)
        output = await answer(servers, 0, "y")
        assert await read_all(servers) == before
        assert "shop/ORDERS         20     3  none" in output, output
        assert not (path / "lifeboat-recovery.json").exists()


@slow
async def accepted_loss_stays_out_of_the_plan(path: Path) -> None:
    async with Servers(path, accounts=("billing", "shop")) as servers:
        expected = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        expected["billing", "ORDERS"] = []
        for account in servers.accounts:
            client = await servers.login(account)
            await client.api("STREAM.PURGE.ORDERS")
            expected[account, "ORDERS"] += await client.publish("ORDERS", 2)

        await servers.expect(0, f"accept billing/ORDERS --backups b {servers.logins()}")
        output = await answer(servers, 0, "y")
        assert await read_all(servers) == expected
        assert "billing/ORDERS" not in output, output
        await servers.expect(0, f"triage --backups b {servers.logins()}")


async def restore_of_a_recreated_stream_names_what_can_be_lost(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        shop = await servers.login("shop")
        await shop.publish("ORDERS", 3)
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 2)
        await servers.expect(0, f"backup system b/2 {servers.logins()}")

        output = await answer(servers, 0, "y")
        assert "Unknown: whatever was published to shop/ORDERS" in output, output


async def empty_system_is_restored_only_after_a_yes(path: Path) -> None:
    async with Servers(path, accounts=("shop",), has_operator=True) as servers:
        before = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        command = f"{APPLY} {servers.logins()}"
        (await servers.run(command)).expect(10, "needs a terminal, or --yes")
        assert await read_all(servers) == {}
        (await servers.run(f"{command} --yes")).expect(0, "came back")
        assert await read_all(servers) == before


async def journal_of_another_system_is_refused(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        for version in (1, 2, 3):
            sample = SAMPLES / f"recovery-{version}.json"
            servers.write("lifeboat-recovery.json", sample.read_text())
            result = await servers.run(f"{APPLY} --sys-context shop")
            result.expect(
                15, "belongs to the recovery with the options `--sys-context sys`"
            )
        servers.write("lifeboat-recovery.json", "{")
        (await servers.run(f"{APPLY} --sys-context sys")).expect(2, "delete the file")


async def journal_of_each_release_is_continued(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        before = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        shop = await servers.login("shop")
        for version in (1, 2, 3):
            text = (SAMPLES / f"recovery-{version}.json").read_text()
            journal = json.loads(text)
            source = {"location": str(path / "b/shop/ORDERS"), "at": None}
            for place in journal["streams"]["shop/ORDERS"].get("sources", []):
                place.update(source)
            servers.write("lifeboat-recovery.json", json.dumps(journal))
            await shop.api("STREAM.DELETE.ORDERS")
            result = await servers.run(f"{APPLY} --yes {servers.logins()}")
            result.expect(0, "Continuing", "shop/ORDERS         20     0  none")
            assert await read_all(servers) == before


@slow
async def lost_quorum_is_recovered_although_a_restore_is_killed(path: Path) -> None:
    disaster = Disaster.parse("working,lost,lost")
    attendant = await survive_with_apply(path, disaster, Kill.IN_RESTORE)
    assert attendant.was_killed
    assert "came back" in attendant.summary, attendant.summary


@slow
async def removed_server_is_not_mentioned_at_the_end(path: Path) -> None:
    disaster = Disaster.parse("working,working,working,working,lost")
    attendant = await survive_with_apply(path, disaster)
    assert "Remove n5 from the meta group" in attendant.output, attendant.output
    assert "--lost" not in attendant.summary, attendant.summary
