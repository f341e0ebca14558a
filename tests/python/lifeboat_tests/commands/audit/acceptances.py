"""A recovery or an acceptance ends the alarms, and hides no later loss."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, shop_servers, start
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.fixtures import fill
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers


class Place:
    """A repository, or a directory with a backup for each night."""

    def __init__(self, servers: Servers, is_repository: bool) -> None:
        self.servers, self.nights = servers, 0
        self.option = "--repo r" if is_repository else "--backups b"
        self.options = f"{self.option} {servers.logins()}"

    async def back_up(self) -> str:
        self.nights += 1
        target = self.option if "repo" in self.option else f"b/{self.nights}"
        command = f"backup system {target} {self.servers.logins()} --allow incident"
        return (await self.servers.expect(0, command)).stderr

    async def restore(self, options: str = "") -> None:
        source = "--repo r --at 1" if "repo" in self.option else "b/1"
        command = f"restore system {source} --include shop/ORDERS --if-exists replace"
        await self.servers.expect(0, f"{command} {options} {self.servers.logins()}")

    async def losses(self) -> list[str]:
        """Returns what the audit reports as gone. The triage has to agree."""
        audit = f"lifeboat audit --all-accounts --json {self.options}"
        findings = (await self.servers.run(audit)).json["findings"]
        kinds = [row["kind"] for row in findings if row["kind"].endswith("-gone")]
        triage = await self.servers.run(f"lifeboat triage {self.options}")
        assert (triage.code == 0) == (not kinds), (kinds, triage)
        return kinds


def shop_system(path: Path, *names: object) -> Servers:
    return Servers(path / "-".join(map(str, names)), accounts=("shop",))


async def lose_messages(shop: Plain, accident: str) -> None:
    await shop.publish("ORDERS", 2)
    await shop.api(f"STREAM.{accident}.ORDERS")
    await shop.create("ORDERS", num_replicas=1)
    await shop.publish("ORDERS", 5)


async def restore_ends_the_alarms_of(path: Path, is_repository: bool) -> None:
    for accident in ("PURGE", "DELETE"):
        for options in ("--keep-newer", ""):
            async with shop_system(path, accident, options) as servers:
                await fill(servers, has_copies=False)
                shop, place = await servers.login("shop"), Place(servers, is_repository)
                await place.back_up()
                await lose_messages(shop, accident)
                await place.back_up()
                assert await place.losses()

                await place.restore(options)
                await servers.expect(0, f"triage {place.options}")
                await shop.publish("ORDERS", 12)
                assert ("is closed" in await place.back_up()) == is_repository
                assert await place.losses() == []
                await shop.api("STREAM.PURGE.ORDERS")
                assert "messages-gone" in await place.losses()


async def restore_closes_its_incident(path: Path) -> None:
    await restore_ends_the_alarms_of(path, is_repository=True)


@slow
async def backups_of_an_outage_show_no_loss_after_the_restore(path: Path) -> None:
    await restore_ends_the_alarms_of(path, is_repository=False)


async def incident_stays_open_until_its_messages_return(path: Path) -> None:
    async with shop_system(path, "open") as servers:
        await fill(servers, has_copies=False)
        shop, place = await servers.login("shop"), Place(servers, is_repository=True)
        await place.back_up()
        await shop.publish("ORDERS", 30)
        await place.back_up()
        await lose_messages(shop, "PURGE")
        await place.back_up()
        # A prune takes the incident over from the points.
        await servers.expect(0, "repo prune --repo r --keep 1d")
        await servers.expect(0, f"backup system --full {place.options}")
        await place.restore("--keep-newer")
        await place.back_up()
        assert await place.losses()

        restore = "restore stream shop/ORDERS --repo r --at 2 --context shop"
        await servers.expect(0, f"{restore} --if-exists replace --keep-newer")
        await place.back_up()
        assert await place.losses() == []
        assert len(await shop.read("ORDERS")) == 55
        listing = await servers.expect(0, "repo list --repo r --stream shop/ORDERS")
        assert "points 1 to 6" in listing.stdout, listing


async def restored_consumer_closes_its_incident(path: Path) -> None:
    async with shop_system(path, "consumer") as servers:
        await fill(servers, has_copies=False)
        shop, place = await servers.login("shop"), Place(servers, is_repository=True)
        await consume(shop, "ORDERS", 3)
        await place.back_up()
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        await place.back_up()
        assert await place.losses() == ["consumer-gone"]

        plan = (await servers.expect(11, f"triage --json {place.options}")).json
        step = plan["steps"][0]["answers"][0]["steps"][0]
        (await servers.run(step["command"])).expect(0, "continues at sequence 4")
        await place.back_up()
        assert await place.losses() == []


@slow
async def restored_position_is_not_undone_by_a_later_backup(path: Path) -> None:
    """Before 2.14, the restore creates the consumer again."""
    for is_repository in (False, True):
        async with shop_servers(path / str(is_repository), "2.12.8") as servers:
            payloads = (await fill(servers, has_copies=False))["shop", "ORDERS"]
            shop, place = await servers.login("shop"), Place(servers, is_repository)
            await consume(shop, "ORDERS", 3)
            await place.back_up()
            await shop.api("CONSUMER.DELETE.ORDERS.worker")
            await add_worker(shop, "ORDERS", deliver_policy="new")
            await shop.publish("ORDERS", 2)
            await consume(shop, "ORDERS", 2)
            await place.back_up()
            assert await place.losses() == ["position-gone"]

            source = "shop/ORDERS --repo r" if is_repository else "b/1/shop/ORDERS"
            restore = f"restore consumer {source} worker --if-exists replace"
            await servers.expect(0, f"{restore} --context shop")
            assert await place.losses() == []
            assert await consume(shop, "ORDERS", 2) == payloads[3:5]


async def consumer_in_the_backup_of_an_outage_is_no_loss(path: Path) -> None:
    async def create_queue(jobs: int, done: int) -> None:
        await shop.create("ORDERS", retention="workqueue")
        await add_worker(shop, "ORDERS")
        await shop.publish("ORDERS", jobs)
        await consume(shop, "ORDERS", done)
        await place.back_up()

    async with shop_servers(path, "2.15.1") as servers:
        shop, place = await start(servers), Place(servers, is_repository=False)
        await create_queue(jobs=10, done=2)
        await shop.api("STREAM.DELETE.ORDERS")
        await create_queue(jobs=14, done=4)
        await place.restore("--keep-newer")
        assert await place.losses() == []


@slow
async def acceptance_covers_one_loss_in_every_place(path: Path) -> None:
    for is_repository in (False, True):
        for has_later_backup in (False, True):
            async with shop_system(path, is_repository, has_later_backup) as servers:
                await fill(servers, has_copies=False)
                shop, place = await servers.login("shop"), Place(servers, is_repository)
                await place.back_up()
                await shop.api("CONSUMER.DELETE.ORDERS.worker")
                await shop.api("STREAM.PURGE.ORDERS", {"keep": 15})
                if has_later_backup:
                    await place.back_up()

                await servers.expect(0, f"accept shop/ORDERS/worker {place.options}")
                assert await place.losses() == ["messages-gone"]
                await servers.expect(0, f"accept ORDERS --context shop {place.option}")
                assert await place.losses() == []
                await place.back_up()
                assert await place.losses() == []
                await shop.api("STREAM.PURGE.ORDERS")
                assert await place.losses() == ["messages-gone"]


async def acceptance_hides_no_larger_loss_before_the_next_point(path: Path) -> None:
    async with shop_system(path, "larger") as servers:
        await fill(servers, has_copies=False)
        shop, place = await servers.login("shop"), Place(servers, is_repository=True)
        await place.back_up()
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 18})
        await servers.expect(0, f"accept shop/ORDERS {place.options}")
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 15})
        await place.back_up()
        assert await place.losses() == ["messages-gone"]


async def accepted_position_stays_accepted_in_later_points(path: Path) -> None:
    async with shop_system(path, "position") as servers:
        await fill(servers, has_copies=False)
        shop, place = await servers.login("shop"), Place(servers, is_repository=True)
        await consume(shop, "ORDERS", 3)
        await place.back_up()
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        config = {"durable_name": "worker", "deliver_policy": "new"}
        body = {"stream_name": "ORDERS", "config": config | {"ack_policy": "explicit"}}
        await shop.api("CONSUMER.CREATE.ORDERS.worker", body)
        await place.back_up()
        assert await place.losses() == ["position-gone"]

        await servers.expect(0, f"accept '*' {place.options}")
        await shop.publish("ORDERS", 1)
        await place.back_up()
        assert await place.losses() == []


async def logins_names_and_places_work_in_every_command(path: Path) -> None:
    async with Servers(path, accounts=("shop", "billing")) as servers:
        payloads = (await fill(servers, has_copies=False))["shop", "ORDERS"]
        await Place(servers, is_repository=True).back_up()
        await Place(servers, is_repository=False).back_up()

        await servers.expect(0, "info r", "2 accounts; 40 messages")
        await Place(servers, is_repository=False).restore("--keep-newer")
        restore = "restore stream b/1/shop/ORDERS --if-exists replace --context shop"
        await servers.expect(0, restore)
        night, *_ = (await servers.expect(0, "info b --json")).json["backups"]
        assert (night["streams"], night["messages"]) == (2, 40)
        lines = (await servers.expect(0, "cat shop/ORDERS --repo r")).stdout
        assert [json.loads(line)["payload"] for line in lines.splitlines()] == payloads
        await servers.expect(2, "cat ORDERS --repo r", "ACCOUNT/ORDERS")

        audit = "audit --repo r --max-age 1h"
        await servers.expect(0, f"{audit} --context shop", "a backup")
        strict = f"{audit} {servers.logins()} --fail-on warning"
        await servers.expect(10, strict, "r1-stream billing/ORDERS")
        await servers.expect(0, f"{strict} --allow-single-replica '*'")
        await (await servers.login("shop")).create("NEW")
        await servers.expect(0, f"{audit} --context shop", "warning  r1-stream NEW")
        await servers.expect(10, "audit --repo r --context shop", "critical")
