"""Queues whose limits evict jobs, or do not. Some are purged between two backups."""

import asyncio
import itertools
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker
from lifeboat_tests.commands.audit.rollbacks import LOGINS
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import work
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of, unchecked_streams
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

SAVED = 20
#: The limits, and the number of jobs that surely fit into them.
LIMITS: dict[str, tuple[Json, int]] = {
    "FEW": ({"max_msgs": SAVED}, SAVED),
    "MANY": ({"max_msgs": 70}, 70),
    "SUBJECT": ({"max_msgs_per_subject": 70}, 70),
    "SMALL": ({"max_bytes": 5000}, SAVED),
    "LARGE": ({"max_bytes": 64 << 20}, 10_000),
}


@dataclass
class Queue:
    limit: str
    is_purged: bool
    #: The jobs that it gets before its second backup.
    added: int

    @property
    def name(self) -> str:
        return f"{self.limit}_{'PURGED' if self.is_purged else 'KEPT'}_{self.added}"


async def feed(client: Plain, queue: str, published: int, worked: int) -> None:
    await client.publish(queue, published)
    state = (await client.api(f"STREAM.INFO.{queue}"))["state"]
    await work(client, queue, min(worked, state["messages"]))


async def has_dropped_jobs(client: Plain, queue: str) -> bool:
    state = (await client.api(f"STREAM.INFO.{queue}"))["state"]
    delivered = (await client.api(f"CONSUMER.INFO.{queue}.worker"))["delivered"]
    return bool(state["last_seq"] - state["messages"] > delivered["consumer_seq"])


@slow
async def only_an_earlier_eviction_explains_a_purge(path: Path) -> None:
    """The jobs after the second backup reach every limit, or could have by their sizes."""

    async def judge(is_fresh: bool) -> None:
        harmed = {one.name for one in queues if await has_dropped_jobs(shop, one.name)}
        for command in (LOGINS, f"{TRIAGE} --time-limit 2m"):
            result = await servers.run(f"{command} --backups b")
            cases = cases_of(result.json)
            lost = {
                one.name for one in queues if cases[f"shop/{one.name}"] != "healthy"
            }
            undecided = set() if is_fresh else unchecked_streams(result.json, "whether")
            assert certain - undecided <= lost <= harmed, (
                certain - lost,
                lost - harmed,
            )

    variants = itertools.product(LIMITS, (False, True), (0, 10, 40))
    queues = [Queue(*one) for one in variants]
    purged = {one.name for one in queues if one.is_purged}
    roomy = (one for one in queues if SAVED + one.added <= LIMITS[one.limit][1])
    certain = purged & {one.name for one in roomy}
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for one in queues:
            await shop.create(one.name, retention="workqueue", **LIMITS[one.limit][0])
            await shop.add_consumer(one.name, "worker")
            await shop.publish(one.name, SAVED)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        for one in queues:
            if one.is_purged:
                await shop.api(f"STREAM.PURGE.{one.name}")
            await feed(shop, one.name, one.added, 2)
        await servers.expect(0, f"backup system b/2 {servers.logins()}")
        await judge(is_fresh=True)
        for published in (0, 80):
            for one in queues:
                await feed(shop, one.name, published, 60)
            await judge(is_fresh=False)


async def size_limit_hides_no_purge_after_a_restore(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        shop, logins = await servers.login("shop"), servers.logins()
        for queue in ("DONE", "PURGED"):
            await shop.create(queue, retention="workqueue", **LIMITS["LARGE"][0])
            await shop.add_consumer(queue, "worker")
            await shop.publish(queue, SAVED)
        await servers.expect(0, f"backup system b/1 {logins}")
        await servers.expect(
            0, f"restore system b/1 --if-exists replace --keep-old old {logins}"
        )
        await work(shop, "DONE", SAVED)
        await shop.api("STREAM.PURGE.PURGED")
        result = await servers.run(f"{LOGINS} --backups b")
        assert cases_of(result.json) == {
            "shop/DONE": "healthy",
            "shop/PURGED": "unknown",
        }, result
        await servers.expect(0, f"backup system b/2 {logins}")
        for queue in ("DONE", "PURGED"):
            await feed(shop, queue, 80, 60)
        result = (await servers.run(f"{LOGINS} --backups b")).expect(0)
        assert "PURGED" in unchecked_streams(result.json, "restored or created again")


@slow
async def full_queue_that_is_busy_during_its_backup_is_healthy(path: Path) -> None:
    """Its newest jobs do not fit into the backup, which only reserves their sequences."""

    async def save_with_gap() -> None:
        shutil.rmtree(path / "b", ignore_errors=True)
        saving = asyncio.create_task(servers.expect(0, f"backup system b/1 {logins}"))
        while not saving.done():
            await shop.publish("JOBS", 1)
        await saving
        state = json.loads((path / "b/1/shop/JOBS/backup.json").read_text())["state"]
        assert state["first_seq"] + state["messages"] <= state["last_seq"], state
        assert await shop.api("STREAM.MSG.GET.JOBS", {"seq": state["last_seq"]})

    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, logins = await servers.login("shop"), servers.logins()
        # Only queues that are saved together get later jobs.
        for queue in ("JOBS", "OTHER"):
            await shop.create(queue, retention="workqueue", max_msgs=500)
            # With a filter, the evictions are undecided, and raise no warning.
            await add_worker(shop, queue, filter_subject=f"{queue}.x")
            await shop.publish(queue, 500)
        await until(save_with_gap)
        for later in ("b/2", "b/3"):
            (await servers.run(f"{LOGINS} --backups b")).expect(0)
            audit = await servers.run("lifeboat audit --backups b --context shop")
            assert audit.code in (0, 10), audit
            assert "messages-gone" not in audit.stdout, audit
            await servers.expect(0, f"backup system {later} {logins}")
        await shop.api("STREAM.DELETE.JOBS")
        await shop.create("JOBS", retention="workqueue")
        last = json.loads((path / "b/1/shop/JOBS/backup.json").read_text())["state"]
        await shop.publish("JOBS", last["last_seq"])
        result = await servers.run(f"{LOGINS} --backups b/1")
        result.expect(11, "has lost its history")
