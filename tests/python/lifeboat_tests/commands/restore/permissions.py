"""Cases in which the requests of a restore do not reach the servers."""

import re
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.paths import ROOT
from lifeboat_tests.support.limited import ACCOUNT, read_account
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.proxy import Proxy, Request
from lifeboat_tests.support.restricted import RestrictedServers

REPLACE = "--if-exists replace --context ops"


def find_blocks(text: str) -> list[str]:
    return re.findall(r"^permissions \{.*?^\}", text, re.MULTILINE | re.DOTALL)


async def start_with_backup(servers: RestrictedServers) -> Plain:
    await servers.start()
    client, replicas = await servers.login(ACCOUNT), len(servers.nodes)
    for name in ("ORDERS", "EVENTS"):
        await client.create(name, num_replicas=replicas, max_bytes=4 << 20)
        await client.add_consumer(name, "worker")
        await client.publish(name, 3)
    await servers.expect(0, f"backup account b --context {ACCOUNT}")
    return client


async def paste_printed_permissions(
    servers: RestrictedServers, options: str = REPLACE
) -> None:
    client = await start_with_backup(servers)
    saved = await read_account(client)
    await client.publish("ORDERS", 1)
    old = await read_account(client)
    manual = (ROOT / "docs/reference/connections.md").read_text()
    for_backups, for_restores, *_ = find_blocks(manual)
    for permissions in ('permissions { publish: "orders" }', for_backups):
        await servers.paste(permissions)
        for source in ("stream b/ORDERS", "account b --dry-run"):
            refused = await servers.expect(15, f"restore {source} {options}")
            assert "delete it first" not in refused.stdout + refused.stderr, refused
            (block,) = find_blocks(refused.stderr)
    assert await read_account(client) == old
    assert re.findall('".*?"', block) == re.findall('".*?"', for_restores)

    await servers.paste(block)
    log = servers.processes["n1"].log
    violations = log.read_text().count("Publish Violation")
    await servers.expect(0, f"restore account b {options}")
    assert await read_account(client) == saved
    assert log.read_text().count("Publish Violation") == violations, log.read_text()


async def printed_permissions_suffice(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        await paste_printed_permissions(servers)


@slow
async def printed_permissions_suffice_on_three_nodes(path: Path) -> None:
    async with RestrictedServers(path, nodes=3) as servers:
        await paste_printed_permissions(servers)


async def printed_permissions_suffice_in_the_servers_own_domain(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        servers.jetstream = {"domain": "east"}
        await paste_printed_permissions(servers, f"{REPLACE} --js-domain east")


async def named_subject_of_chunks_is_the_one_to_allow(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        await start_with_backup(servers)
        restore = f"restore stream b/ORDERS {REPLACE}"
        allowed = ["$JS.API.>", "$JS.SNAPSHOT.ACK.>", "$JS.SNAPSHOT.RESTORE.ORDERS.0"]
        await servers.permit({"publish": allowed})
        refused = await servers.expect(15, f"{restore} --dry-run")
        await servers.permit(
            {"publish": allowed + re.findall(r"\$JS\S+", refused.stdout)}
        )
        await servers.expect(0, restore)


@slow
async def stream_is_kept_if_chunks_reach_no_server(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        servers.mappings = {"$JS.SNAPSHOT.RESTORE.>": "nowhere.>"}
        client = await start_with_backup(servers)
        old = await read_account(client)
        await servers.expect(14, f"restore stream b/ORDERS {REPLACE}", "not replaced")
        assert await read_account(client) == old


@slow
async def subscriber_of_all_requests_prevents_no_replacement(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        client = await start_with_backup(servers)
        await client.client.subscribe("$JS.>")
        await client.client.flush()
        await servers.expect(0, f"restore stream b/ORDERS {REPLACE}")


async def killed_restore_is_finished_with_the_printed_permissions(path: Path) -> None:
    async def kill_before_comparison(request: Request) -> None:
        if request.subject == "$JS.API.STREAM.SNAPSHOT.ORDERS":
            process.kill()

    async with RestrictedServers(path) as servers:
        client, proxy = await start_with_backup(servers), Proxy(servers)
        saved = await read_account(client)
        await client.api("STREAM.DELETE.ORDERS")
        await proxy.start("ops")
        proxy.rule = kill_before_comparison
        process = await servers.spawn(
            "lifeboat restore stream b/ORDERS --context proxy"
        )
        await process.communicate()
        await servers.permit({"publish": "$JS.>"})
        restore = "restore stream b/ORDERS --if-exists skip --context ops"
        refused = await servers.expect(15, restore, "unknown whether an earlier")
        await servers.paste(*find_blocks(refused.stderr))
        await servers.expect(0, restore)
        assert await read_account(client) == saved
