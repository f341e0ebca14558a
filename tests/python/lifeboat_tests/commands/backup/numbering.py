"""Cases for the numbers and the times of the points of a system."""

from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.servers import Servers


@slow
async def listed_point_of_a_late_account_restores_what_the_list_shows(
    path: Path,
) -> None:
    async with Servers(path, accounts=("billing", "shop")) as servers:
        await servers.start()
        await (await servers.login("billing")).create("BILLS")
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        backup = f"backup system --repo r {servers.logins()}"
        await servers.expect(0, f"{backup} --exclude-account shop")
        for _ in range(3):
            await shop.publish("ORDERS", 10)
            await servers.expect(0, backup)

        listing = "repo list --repo r --stream shop/ORDERS --json"
        listed = (await servers.expect(0, listing)).json
        assert listed["stream"]["messages"] == {"2": 10, "3": 20, "4": 30}, listed
        restore = "restore stream shop/ORDERS --repo r --context shop"
        plan = f"{restore} --if-exists skip --dry-run --json"
        for point in listed["points"]:
            number = point["number"]
            for moment in (number, point["time"], point["ended_at"]):
                chosen = (await servers.expect(0, f"{plan} --at {moment}")).json[
                    "point"
                ]
                assert (chosen["repository"], chosen["number"]) == ("r", number), chosen
                assert chosen["streams"]["ORDERS"]["messages"] == 10 * (number - 1)

        max(path.glob("r/accounts/shop/data/ORDERS/*")).write_bytes(b"decayed")
        verified = (await servers.expect(13, "repo verify --repo r --json")).json
        assert verified["accounts"]["shop"]["damage"][0]["points"] == [[4, 4]], verified

        await shop.api("STREAM.PURGE.ORDERS")
        await servers.expect(10, backup)
        await servers.expect(15, restore, "--repo r/accounts/shop --at 3")


async def point_of_a_system_is_incomplete_without_a_dropped_stream(path: Path) -> None:
    async with Servers(path, accounts=("billing", "shop")) as servers:
        await servers.start()
        for account in ("billing", "shop"):
            client = await servers.login(account)
            await client.create("ORDERS")
            await client.publish("ORDERS", 10)
        for _ in range(2):
            await servers.expect(0, f"backup system --repo r --full {servers.logins()}")
        await servers.expect(
            0, "repo prune --repo r/accounts/shop --drop-history ORDERS"
        )
        await servers.expect(0, "repo list --repo r", "incomplete")
        await servers.expect(
            12, "repo export old --repo r --at 1", "lacks stream ORDERS"
        )
        await servers.expect(0, "repo export new --repo r")
