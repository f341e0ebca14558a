"""Follows the advice to change the configuration or the JWT of an account."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import expect_messages, shop_servers, start
from lifeboat_tests.commands.triage.links import WithoutDeliveries
from lifeboat_tests.support.fixtures import check_copies_follow, fill, read_all
from lifeboat_tests.support.jwts import limits
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

TRIAGE = "triage --sys-context sys --allow no-backups"


async def full_account_gets_a_higher_limit(path: Path, version: str) -> None:
    async def start_with_limit(limit: int) -> Plain:
        servers.stop()
        accounts = {name: servers.account_config(name) for name in servers.keys}
        accounts["shop"]["jetstream"] = {"max_file": limit}
        servers.extra_config = {"accounts": accounts}
        return await start(servers)

    async with shop_servers(path, version) as servers:
        shop = await start_with_limit(500_000)
        await shop.create("ORDERS")
        await shop.publish_until_rejected("ORDERS")
        stored = await shop.read("ORDERS")
        await servers.expect(
            10, TRIAGE, "raise it in the account's JWT or configuration"
        )
        shop = await start_with_limit(1_000_000)
        await expect_messages(shop, "ORDERS", stored + await shop.publish("ORDERS", 1))
        await servers.expect(0, TRIAGE)


async def added_import_lets_copies_follow(path: Path, version: str) -> None:
    async with WithoutDeliveries(path, version=version) as servers:
        await fill(servers)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.delivers = False
        await servers.rebuild()
        await servers.expect(
            12, f"restore system b {servers.logins()}", "add the import"
        )
        servers.delivers = True
        servers.stop()
        await servers.start()
        await check_copies_follow(servers)


async def corrected_jwt_brings_the_streams_back(path: Path, version: str) -> None:
    async def push(jwt: str) -> None:
        system = await servers.login("sys")
        await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 30)

    async with Servers(
        path, has_operator=True, accounts=("shop",), version=version
    ) as servers:
        stored = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await push(servers.issue("shop", age=30, extra={"limits": limits(False)}))
        await until(
            lambda: servers.expect(10, f"{TRIAGE} --backups b", "Correct its JWT")
        )
        await push(servers.issue("shop"))
        await until(lambda: servers.expect(0, f"{TRIAGE} --backups b"))
        assert await read_all(servers) == stored
