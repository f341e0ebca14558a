"""Cases about what a replacement leaves after a wipe, a kill or the loss of a node."""

import re
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.fixtures import fill, read_all
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.proxy import BAD_REQUEST, Proxy, Request
from lifeboat_tests.support.servers import Servers

REPLACE = f"restore stream b/{ACCOUNT}/ORDERS --if-exists replace"
LOGIN = f"--context {ACCOUNT}"


async def replacement_names_all_messages_of_a_recreated_stream(path: Path) -> None:
    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        client = await servers.login(ACCOUNT)
        await client.create("ORDERS")
        newer = await client.publish("ORDERS", 30)
        result = await servers.expect(0, f"{REPLACE} {LOGIN}")
        (first,) = re.findall(r"its sequences (\d+) to", result.stderr)
        (saved,) = path.glob("ORDERS-replaced-*")
        printed = await servers.expect(0, f"cat {saved} --from {first}")
        assert len(printed.stdout.splitlines()) == len(newer), printed


@slow
async def killed_replacement_is_reported_until_it_is_repeated(path: Path) -> None:
    async def kill_at(call: str, text: bytes) -> None:
        async def kill(request: Request) -> Json | None:
            if request.subject != f"$JS.API.{call}" or text not in request.payload:
                return None
            process.kill()
            return BAD_REQUEST

        proxy.rule = kill
        process = await servers.spawn(f"lifeboat {REPLACE} --context proxy")
        await process.communicate()

    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        saved, proxy = await fill(servers, has_copies=False), Proxy(servers)
        await proxy.start(ACCOUNT)
        await servers.expect(0, f"backup system b {servers.logins()}")
        triage = f"triage --backups b {servers.logins()}"
        await kill_at("STREAM.SNAPSHOT.ORDERS", b"deliver_subject")
        await servers.expect(11, triage, "accepts no messages")
        resume = f"restore system b --resume {servers.logins()}"
        await servers.expect(12, resume, "lacks its subjects")
        await kill_at("STREAM.RESTORE.ORDERS", b"lifeboat-restoring")
        await servers.expect(11, triage, "*-replaced-*")
        await servers.expect(0, f"{REPLACE} {LOGIN}")
        assert await read_all(servers) == saved
        await (await servers.login(ACCOUNT)).publish("ORDERS", 1)
        await servers.expect(0, triage)


@slow
async def replacement_on_three_nodes_ends_while_one_is_down(path: Path) -> None:
    async with Servers(path, 3, accounts=(ACCOUNT,), version="2.15.1") as servers:
        saved = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.announce("n3")
        servers.processes["n3"].stop()
        client = await servers.login(ACCOUNT)
        await client.publish("ORDERS", 1)
        await until(lambda: servers.expect(0, f"{REPLACE} {LOGIN} --dry-run"))
        await servers.expect(11, f"{REPLACE} {LOGIN}", "no response from n3")
        assert await read_all(servers) == saved
        await client.publish("ORDERS", 1)
