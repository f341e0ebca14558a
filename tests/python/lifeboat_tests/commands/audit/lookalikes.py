"""Cases in which a loss and ordinary operation leave the same traces."""

from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import wait_empty, work
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

LOGIN = f"--context {ACCOUNT}"
AUDITS = (
    f"audit --backups b {LOGIN}",
    "audit --backups b --all-accounts --sys-context sys",
)


async def start_with_saved_queue(servers: Servers) -> Plain:
    await servers.start()
    client = await servers.login(ACCOUNT)
    await client.create("JOBS", retention="workqueue")
    await client.add_consumer("JOBS", "worker")
    await client.publish("JOBS", 40)
    await servers.expect(0, f"backup account b {LOGIN}")
    return client


async def reset_of_a_worker_leads_to_no_restore(path: Path) -> None:
    async def probe() -> None:
        assert (await client.api("STREAM.INFO.JOBS"))["state"]["messages"] == 10

    async with Servers(path, accounts=(ACCOUNT,), version="2.15.1") as servers:
        client = await start_with_saved_queue(servers)
        await work(client, "JOBS", 30)
        await until(probe)
        await client.api("CONSUMER.RESET.JOBS.worker")
        for audit in AUDITS:
            result = await servers.expect(11, audit, "30 messages, unless", "reset")
            assert "restore its" not in result.stdout, result
        triage = f"lifeboat triage --json --backups b {servers.logins()}"
        assert "lifeboat restore" not in (await servers.run(triage)).stdout

        # Now a purge is just as likely, so the alarm stays, and the user decides.
        await work(client, "JOBS", 10)
        await wait_empty(client, "JOBS")
        await servers.expect(10, AUDITS[0], "was then reset")
        steps = (await servers.run(triage)).json["steps"]
        assert steps[0]["action"] == "decide", steps
        assert not any("lifeboat restore" in str(step["command"]) for step in steps)


@slow
async def partial_purge_is_certain_on_servers_without_resets(path: Path) -> None:
    async with Servers(path, accounts=(ACCOUNT,), version="2.12.8") as servers:
        client = await start_with_saved_queue(servers)
        await client.api("STREAM.PURGE.JOBS", {"keep": 10})
        for audit in AUDITS:
            await servers.expect(10, audit, "lost 30 messages that")


@slow
async def renamed_three_nodes_pass_no_audit_until_restored(path: Path) -> None:
    async def back_up_and_audit(day: str, code: int, *texts: str) -> None:
        backup = f"backup system b/{day} {servers.logins()} --allow no-streams"
        await servers.expect(0, backup)
        for audit in AUDITS:
            await servers.expect(code, audit, *texts)

    async with Servers(path, nodes=3, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client = await servers.login(ACCOUNT)
        await client.create("ORDERS")
        await client.publish("ORDERS", 3)
        await back_up_and_audit("monday", 0)
        servers.clusters = dict.fromkeys(servers.nodes, "green")
        await servers.rebuild()
        await back_up_and_audit("tuesday", 11, "renamed", "monday")

        client = await servers.login(ACCOUNT)
        await client.create("ORDERS")
        await client.publish("ORDERS", 5)
        await back_up_and_audit("wednesday", 11, "renamed", "monday")
        await servers.expect(0, f"{AUDITS[0]} --accept ORDERS")

        (path / "b/wednesday").rename(path / "wednesday")
        replace = f"--if-exists replace --keep-old old {LOGIN}"
        await servers.expect(0, f"restore account b/monday/{ACCOUNT} {replace}")
        await back_up_and_audit("thursday", 0)


@slow
async def single_server_beside_three_nodes_is_no_earlier_cluster(path: Path) -> None:
    async with (
        Servers(path, accounts=(ACCOUNT,)) as production,
        Servers(path / "staging", nodes=3, accounts=(ACCOUNT,)) as staging,
    ):
        await start_with_saved_queue(production)
        await staging.start()
        client = await staging.login(ACCOUNT)
        await client.create("DRAFTS")
        await client.publish("DRAFTS", 3)
        await staging.expect(0, f"backup account b {LOGIN}")
        await production.expect(
            0, f"{AUDITS[0]} --backups staging/b", "another account"
        )
