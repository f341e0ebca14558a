"""Pastes the commands of a triage, which have to reach its servers with its logins."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
    two_domains,
)
from lifeboat_tests.advice.shell import expect_accepted, pasted
from lifeboat_tests.support.fixtures import fill, read_all
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers

TRIAGE = "lifeboat triage --json --time-limit 1m"


def commands_of(steps: list[Json], action: str) -> list[str]:
    """Returns the commands with this action, also from the answers of decisions."""
    commands = [step["command"] for step in steps if step["action"] == action]
    for answer in (answer for step in steps for answer in step["answers"]):
        commands += commands_of(answer["steps"], action)
    return commands


async def follow(servers: Servers, options: str, action: str, **variables: str) -> None:
    async def plan() -> list[str]:
        result = await servers.run(pasted(f"{TRIAGE} {options}", **variables))
        commands = commands_of(result.json["steps"], action)
        assert commands, result
        return commands

    async def paste() -> None:
        result = (await servers.run(pasted(command, **variables))).expect(0)
        if "nats request" in command:
            expect_accepted(result)

    for command in await until(plan):
        await until(paste)


async def removal_logs_in_as_the_system_user(path: Path, version: str) -> None:
    """The shell has the login of an account. The system account has no domain prefix."""
    async with shop_servers(path, version, nodes=3) as servers:
        servers.jetstream = {"domain": "east"}
        await fill(servers, has_copies=False)
        servers.kill("n3")
        context = {"url": servers.urls[0], "user": "sys", "password": "outdated"}
        servers.write("nats/context/old.json", json.dumps(context))
        options = "--sys-context old --sys-user sys --lost n3"
        variables = {
            "NATS_USER": "shop",
            "NATS_PASSWORD": "secret-shop",
            "LIFEBOAT_SYS_PASSWORD": "secret-sys",
        }
        await follow(servers, options, "remove-node", **variables)
        result = await servers.run(f"{TRIAGE} --sys-context sys")
        assert list(result.json["nodes"]) == ["n1", "n2"], result


async def consumer_is_moved_in_its_own_domain(path: Path, version: str) -> None:
    async with two_domains(path, version) as domains:
        west, servers = await start(domains.west), domains.east
        await west.create("ORDERS")
        await add_worker(west, "ORDERS")
        foreign = await west.publish("ORDERS", 5)
        east = await domains.start_east_alone()
        await east.create("ORDERS")
        await add_worker(east, "ORDERS")
        own = await east.publish("ORDERS", 5)
        await consume(east, "ORDERS", 3)
        east = await domains.connect_east()
        await servers.expect(0, f"backup system b {servers.logins()}")
        await east.api("CONSUMER.DELETE.ORDERS.worker")
        await add_worker(east, "ORDERS")
        await follow(servers, "--sys-context sys --backups b", "restore")
        assert await consume(west, "ORDERS", 5) == foreign
        assert await consume(east, "ORDERS", 2) == own[3:]


async def variables_lead_no_restore_to_another_account(
    path: Path, version: str
) -> None:
    async with Servers(path, accounts=("shop", "billing"), version=version) as servers:
        saved = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await (await servers.login("shop")).api("STREAM.DELETE.ORDERS")
        variables = {"NATS_USER": "billing", "NATS_PASSWORD": "secret-billing"}
        await follow(servers, f"{servers.logins()} --backups b", "restore", **variables)
        assert await read_all(servers) == saved


async def context_keeps_the_variable_that_it_reads(path: Path, version: str) -> None:
    async with shop_servers(path, version) as servers:
        saved = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup account b {SHOP}")
        await (await servers.login("shop")).api("STREAM.DELETE.ORDERS")
        context = {
            "url": servers.urls[0],
            "user": "shop",
            "password": "env://NATS_PASSWORD",
        }
        servers.write("nats/context/shop.json", json.dumps(context))
        await follow(
            servers,
            f"{servers.logins()} --backups b",
            "restore",
            NATS_PASSWORD="secret-shop",
        )
        assert await read_all(servers) == saved
