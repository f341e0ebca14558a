"""Cases of mirrors and sources whose upstream in another account has gone back."""

from __future__ import annotations

import shutil
from pathlib import Path

from advice import TRIAGE, cases_of
from fixtures import follow_triage
from jwts import Json
from plain import Plain
from servers import Servers, upstream

COPIES: dict[str, Json] = {
    "MIRROR": {"mirror": upstream("billing", "shop", "ORDERS")},
    "SOURCED": {"sources": [upstream("billing", "shop", "ORDERS")]},
}
ACCOUNTS = ("shop", "billing")


async def publish(servers: Servers, count: int) -> None:
    payloads = await (await servers.login("shop")).publish("ORDERS", count)
    billing = await servers.login("billing")
    for name in COPIES:
        await billing.wait_for(name, payloads[-1:])


async def begin(servers: Servers) -> tuple[Plain, Plain]:
    await servers.start()
    shop, billing = await servers.login("shop"), await servers.login("billing")
    await shop.create("ORDERS")
    for name, config in COPIES.items():
        await billing.create(name, **config)
    await publish(servers, 20)
    return shop, billing


async def triage(servers: Servers, code: int) -> Json:
    options = "--backups b --context shop --context billing --time-limit 2m"
    return (await servers.run(f"{TRIAGE} {options}")).expect(code).json


async def copies_that_have_skipped_messages_are_found(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await begin(servers)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        servers.stop()
        disk = path / "n1/jetstream/shop"
        shutil.copytree(disk, path / "snapshot")
        await servers.start()
        await publish(servers, 10)
        await triage(servers, 0)
        servers.stop()
        shutil.rmtree(disk)
        shutil.copytree(path / "snapshot", disk)
        await servers.start()
        resume = f"restore system b/1 {servers.logins()} --resume"
        await servers.expect(
            12, resume, *(f"billing/{name} is ahead" for name in COPIES)
        )
        await publish(servers, 15)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        published = set(await shop.read("ORDERS"))
        cases = cases_of(await triage(servers, 11))
        for name in COPIES:
            assert len(published - set(await billing.read(name))) == 10
            assert cases[f"billing/{name}"] == "unknown", cases


async def copies_that_were_created_again_are_not_taken_back(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        shop, billing = await begin(servers)
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 5})
        await servers.expect(0, f"backup system b {servers.logins()}")
        for name, config in COPIES.items():
            await billing.api(f"STREAM.DELETE.{name}")
            await billing.create(name, **config)
            await billing.wait_for(name, await shop.read("ORDERS"))
        result = await triage(servers, 11)
        assert not any(step["destructive"] for step in result["steps"]), result


async def empty_upstream_gets_its_sequences_back(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        shop, billing = await begin(servers)
        await billing.api("STREAM.DELETE.SOURCED")
        await shop.api("STREAM.PURGE.ORDERS")
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        resume = f"restore system b {servers.logins()} --resume"
        await servers.expect(12, resume, "it exists, but differs from its backup")
        await follow_triage(servers, "--backups b")
        await billing.wait_for("MIRROR", await shop.publish("ORDERS", 5))
