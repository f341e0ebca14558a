"""Cases of copies whose links to their upstreams have changed."""

from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import cases_of
from lifeboat_tests.commands.triage.copies import (
    ACCOUNTS,
    COPIES,
    begin,
    publish,
    triage,
)
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.servers import Servers, upstream


class WithoutDeliveries(Servers):
    delivers = True

    def imports(self, name: str) -> list[tuple[str, str, str, str]]:
        every = super().imports(name)
        return [one for one in every if self.delivers or one[1] != "stream"]


async def copies_without_the_import_of_their_messages_are_named(path: Path) -> None:
    lack = "does not import the stream to.billing.shop."
    async with WithoutDeliveries(path, accounts=ACCOUNTS) as servers:
        await begin(servers)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.delivers = False
        await servers.rebuild()
        await servers.expect(12, f"restore system b {servers.logins()}", lack)
        result = (await triage(servers)).expect(11).json
        named = [one["stream"] for one in result["streams"] if lack in one["detail"]]
        assert named == list(COPIES), result
        await servers.expect(11, "audit --sys-context sys --backups b", lack)


@slow
async def source_resumes_where_the_restore_says(path: Path) -> None:
    async def change_source(**changes: object) -> None:
        source: Json = upstream("billing", "shop", "ORDERS") | changes
        config = {"name": "SOURCED", "sources": [source]}
        await billing.api("STREAM.UPDATE.SOURCED", config)

    async with Servers(path, accounts=ACCOUNTS, version="2.12.8") as servers:
        shop, billing = await begin(servers)
        await billing.api("STREAM.DELETE.MIRROR")
        await servers.expect(0, f"backup system b {servers.logins()}")
        await publish(servers, 10, ["SOURCED"])
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        early = (await triage(servers)).expect(10, "has lost messages")
        assert "opt_start_seq" not in early.stdout, early.stdout
        restore = f"restore system b {servers.logins()} --include shop/ORDERS"
        restore += " --if-exists replace"
        await servers.expect(15, restore, "opt_start_seq 21")
        await servers.expect(0, f"{restore} --allow harmed-copies")
        await change_source(filter_subject="ORDERS.>", opt_start_seq=21)
        (await triage(servers)).expect(0)
        await publish(servers, 15, ["SOURCED"])
        (await triage(servers)).expect(0)
        # Other filters begin at the start again. The ids would hide that for two minutes.
        await shop.client.request("ORDERS.y", b"twice")
        await change_source(filter_subject="ORDERS.*", opt_start_seq=36)
        await publish(servers, 1, ["SOURCED"])
        await change_source(filter_subject="*.*", opt_start_seq=36)
        await publish(servers, 1, ["SOURCED"])
        assert (await billing.read("SOURCED")).count("twice") > 1
        cases = cases_of((await triage(servers)).expect(11, "a second time").json)
        assert cases["billing/SOURCED"] == "unknown", cases
