"""Restores and replacements on servers that have little room, or reject a stream."""

import asyncio
import json
import shlex
import signal
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.server import find_server
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import (
    ACCOUNT,
    KIB,
    MIB,
    LimitedServers,
    Limits,
    edit,
    publish_random,
    read_account,
)
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.proxy import BAD_REQUEST, NO_STORAGE, Proxy, Request
from lifeboat_tests.support.servers import Servers

LOGIN = f"--context {ACCOUNT}"
REPLACE = "--if-exists replace"
MESSAGE_BYTES = 32 * KIB


async def fill(client: Plain, name: str, size: int, **config: object) -> None:
    await client.create(name, **config)
    for _ in range(size // MESSAGE_BYTES):
        assert await publish_random(client, f"{name}.x", MESSAGE_BYTES)


async def start_with_reserving_stream(servers: LimitedServers) -> Plain:
    """EVENTS reserves 60 % of the store, and holds 50 %. Its backup is `b`."""
    await servers.start()
    client, room = await servers.login(ACCOUNT), servers.limits.room
    await fill(client, "EVENTS", room // 2, max_bytes=room * 6 // 10)
    await client.add_consumer("EVENTS", "worker")
    await servers.expect(0, f"backup account b {LOGIN}")
    return client


async def stream_that_reserves_most_of_its_store_returns(path: Path) -> None:
    async with LimitedServers(path, Limits(2 * MIB)) as servers:
        saved = await read_account(await start_with_reserving_stream(servers))
        client = await servers.replace_by_empty_servers()
        for options in ("", REPLACE):
            result = await servers.expect(0, f"restore account b {options} {LOGIN}")
            assert "trying again" not in result.stderr, result
            assert await read_account(client) == saved


async def stream_that_does_not_get_its_limit_is_reported(path: Path) -> None:
    async def reject_limit(request: Request) -> Json | None:
        is_update = ".STREAM.UPDATE." in request.subject
        has_limit = is_update and json.loads(request.payload)["max_bytes"] > 0
        return NO_STORAGE if has_limit else None

    async with LimitedServers(path, Limits(2 * MIB)) as servers:
        saved = await read_account(await start_with_reserving_stream(servers))
        client, proxy = await servers.replace_by_empty_servers(), Proxy(servers)
        await proxy.start(ACCOUNT)
        proxy.rule = reject_limit
        limit = saved["EVENTS"].config["max_bytes"]
        advice = f"give it max_bytes {limit}"
        await servers.expect(12, "restore account b --context proxy", advice)
        await edit(client, "EVENTS", max_bytes=limit)
        assert await read_account(client) == saved


@slow
async def next_restore_sets_the_limit_that_a_killed_one_has_lifted(path: Path) -> None:
    async def kill_before_limit(request: Request) -> Json | None:
        is_update = ".STREAM.UPDATE." in request.subject
        if not is_update or json.loads(request.payload)["max_bytes"] < 0:
            return None
        process.kill()
        return NO_STORAGE

    async with LimitedServers(path, Limits(2 * MIB)) as servers:
        saved = await read_account(await start_with_reserving_stream(servers))
        client, proxy = await servers.replace_by_empty_servers(), Proxy(servers)
        await proxy.start(ACCOUNT)
        proxy.rule = kill_before_limit
        process = await servers.spawn("lifeboat restore account b --context proxy")
        await process.communicate()
        assert (await read_account(client))["EVENTS"].config["max_bytes"] == -1
        await servers.expect(12, f"backup account later {LOGIN}", "was interrupted")
        await servers.expect(11, f"audit --backups b {LOGIN}", "interrupted: EVENTS")
        # Without backups, a stream with one replica is a critical finding.
        all_accounts = "audit --all-accounts --sys-context sys"
        await servers.expect(10, all_accounts, "interrupted: EVENTS")
        await servers.expect(0, f"restore account b --if-exists skip {LOGIN}")
        assert await read_account(client) == saved


@slow
async def replaced_stream_is_put_back_after_sigterm(path: Path) -> None:
    restores: list[Request] = []
    is_deleted = False

    async def terminate_after_deletion(request: Request) -> None:
        nonlocal is_deleted
        is_deleted |= request.subject.endswith(".STREAM.DELETE.ORDERS")
        if is_deleted and ".API.STREAM.RESTORE." in request.subject:
            restores.append(request)
            if len(restores) == 1:
                # As a CI runner does, with a wrapper that repeats SIGTERM.
                for number in (signal.SIGINT, signal.SIGTERM, signal.SIGTERM):
                    process.send_signal(number)
                    await asyncio.sleep(0.2)
                # Other commands have exited by then.
                await asyncio.sleep(2.5)

    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await client.create("ORDERS")
        await servers.expect(0, f"backup stream ORDERS b {LOGIN}")
        await client.publish("ORDERS", 5)
        old = await read_account(client)
        await proxy.start(ACCOUNT)
        proxy.rule = terminate_after_deletion
        command = f"lifeboat restore stream b {REPLACE} --context proxy"
        process = await servers.spawn(command)
        output = await process.communicate()
        assert process.returncode == 130, output
        assert await read_account(client) == old, output


async def stream_that_could_not_be_put_back_is_not_replaced(path: Path) -> None:
    async with LimitedServers(path, Limits(2 * MIB)) as servers:
        await servers.start()
        client = await servers.login(ACCOUNT)
        await client.create("LOG")
        await servers.expect(0, f"backup stream LOG b {LOGIN}")
        # LOG uses the room that IDLE has reserved.
        await fill(client, "LOG", MIB)
        await client.create("IDLE", max_bytes=3 * MIB // 2)
        before = await read_account(client)
        command = f"restore stream b {REPLACE} {LOGIN}"
        await servers.expect(
            15, command, "could not be put back", "lower the max_bytes"
        )
        assert await read_account(client) == before
        await edit(client, "IDLE", max_bytes=MIB // 2)
        await servers.expect(0, command)


@slow
async def replacement_with_unknown_room_is_refused(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=(ACCOUNT, "neighbor")) as servers:
        servers.jetstream = {"max_file_store": 4 * MIB}
        await servers.start()
        client, neighbor = [await servers.login(name) for name in servers.accounts]
        await client.create("LOG", num_replicas=3)
        await servers.expect(0, f"backup stream LOG b {LOGIN}")
        await client.create("SMALL", num_replicas=3, max_bytes=64 * KIB)
        await neighbor.create("IDLE", num_replicas=3, max_bytes=3 * MIB)
        # LOG uses the room that the other account has reserved.
        await fill(client, "LOG", 3 * MIB // 2, num_replicas=3)
        before = await read_account(client)
        command = f"restore stream b {REPLACE} {LOGIN}"
        await servers.expect(15, command, "could not be put back", "other accounts")
        assert await read_account(client) == before


async def restore_test_with_the_limits_of_a_full_server_passes(path: Path) -> None:
    async with LimitedServers(path, Limits(2 * MIB)) as servers:
        await servers.start()
        client = await servers.login(ACCOUNT)
        await fill(client, "LOG", MIB)
        await client.create("IDLE", max_bytes=3 * MIB // 2)
        await servers.expect(0, f"backup account b {LOGIN}")
        binary = shlex.quote(str(find_server()))
        command = f"restore test b --jobs 1 --server-binary {binary}"
        await servers.expect(0, command, "not checked: the storage limits")
        for code, room in ((0, 2 * MIB), (10, 5 * MIB // 4)):
            servers.write("limits.conf", f"jetstream {{ max_file_store: {room} }}")
            await servers.expect(code, f"{command} --server-config limits.conf")


async def rejected_stream_is_put_back_in_a_simpler_form(path: Path) -> None:
    is_deleted = False

    async def reject_max_age(request: Request) -> Json | None:
        nonlocal is_deleted
        is_deleted |= request.subject.endswith(".STREAM.DELETE.ORDERS")
        if is_deleted and ".API.STREAM.RESTORE." in request.subject:
            has_max_age = json.loads(request.payload)["config"].get("max_age")
            return BAD_REQUEST if has_max_age else None
        return None

    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await client.create("ORDERS", max_age=3600 * 10**9)
        await client.add_consumer("ORDERS", "worker")
        await servers.expect(0, f"backup stream ORDERS b {LOGIN}")
        await client.publish("ORDERS", 10)
        old = (await read_account(client))["ORDERS"]
        await proxy.start(ACCOUNT)
        proxy.rule = reject_max_age
        command = f"restore stream b {REPLACE} --context proxy"
        await servers.expect(15, command, "back in service with all its", "max_age")
        assert await client.streams() == ["ORDERS"]
        found = (await read_account(client))["ORDERS"]
        assert (found.messages, found.ack_floors) == (old.messages, old.ack_floors)
        assert await client.publish("ORDERS", 1)


@slow
async def accounts_that_share_a_full_store_return(path: Path) -> None:
    async with Servers(path, accounts=("a", "b")) as servers:
        servers.jetstream = {"max_file_store": 4 * MIB}
        await servers.start()
        clients = [await servers.login(name) for name in servers.accounts]
        await fill(clients[1], "LOG", 2 * MIB)
        await fill(clients[0], "IDLE", 0, max_bytes=3 * MIB)
        saved = [await read_account(client) for client in clients]
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        await servers.expect(0, f"restore system b {servers.logins()}")
        clients = [await servers.login(name) for name in servers.accounts]
        assert [await read_account(client) for client in clients] == saved


@slow
async def streams_that_fit_a_cluster_in_few_orders_return(path: Path) -> None:
    unit = 128 * KIB
    sizes = {"G": 10, "F": 12, "E": 7, "D": 7, "C": 10, "B": 8, "A": 6}
    limits = Limits(20 * unit, nodes=3)
    async with LimitedServers(path, limits, "2.12.8") as servers:
        await servers.start()
        client = await servers.login(ACCOUNT)
        for name, size in sizes.items():
            await fill(client, name, unit, max_bytes=size * unit)
            # The meta leader learns of a reservation up to a second late.
            await asyncio.sleep(1.5)
        saved = await read_account(client)
        await servers.expect(0, f"backup account b {LOGIN}")
        client = await servers.replace_by_empty_servers()
        await servers.expect(0, f"restore account b {LOGIN}")
        assert await read_account(client) == saved
