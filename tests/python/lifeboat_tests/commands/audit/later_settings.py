"""A setting of a later server can remove any message, so no removal is called a loss."""

import asyncio
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, start
from lifeboat_tests.support.proxy import Proxy
from lifeboat_tests.support.servers import Servers


class LaterServer(Proxy):
    """Reports each stream with a new setting. The frames keep their length."""

    async def read_response(self, line: bytes, reader: asyncio.StreamReader) -> bytes:
        frame = await super().read_response(line, reader)
        return frame.replace(b'"deny_delete":false', b'"keep_latest":50000')


def to_repository(login: str) -> str:
    return f"backup account --repo r-{login} --context {login}"


async def removals_of_an_unknown_setting_are_undecided(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await LaterServer(servers).start("shop")
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        await shop.publish("ORDERS", 20)
        for login in ("shop", "proxy"):
            await servers.expect(0, f"backup account {login} --context {login}")
            await servers.expect(0, to_repository(login))

        await shop.api("STREAM.PURGE.ORDERS", {"seq": 6})
        await shop.api("STREAM.MSG.DELETE.ORDERS", {"seq": 10})

        await servers.expect(10, "audit --backups shop --context shop", "messages-gone")
        for backups in ("proxy", "r-proxy"):
            audit = f"audit --backups {backups} --context proxy"
            await servers.expect(0, audit, "a setting that this version", "ORDERS (")
        for login, incidents in (("shop", 1), ("proxy", 0)):
            await servers.run(f"lifeboat {to_repository(login)}")
            listing = await servers.expect(0, f"repo list --repo r-{login} --json")
            assert len(listing.json["incidents"]) == incidents, listing
