"""Cases in which the copy of a queue is replaced, deleted or saved at a bad moment."""

import asyncio
import shutil
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import (
    start_with_worker_and_copy,
    wait_empty,
    work,
)
from lifeboat_tests.commands.triage.accounts import cases_of
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers, upstream

# The account and the name of each source, by its queue.
SOURCES = {"NEAR": ("shop", "OF_NEAR"), "FAR": ("billing", "OF_FAR")}

HARM = "--allow harmed-copies"


async def wait_consumer(client: Plain, queue: str) -> None:
    async def probe() -> None:
        assert (await client.api(f"CONSUMER.LIST.{queue}"))["consumers"]

    await until(probe)


async def start_with_full_sources(servers: Servers, retention: str) -> dict[str, Plain]:
    """Each source takes five jobs, and then none until it is purged or enlarged."""
    await servers.start()
    clients = {name: await servers.login(name) for name in ACCOUNTS}
    shop = clients["shop"]
    links: dict[str, Json] = {
        "NEAR": {"name": "NEAR"},
        "FAR": upstream("billing", "shop", "FAR"),
    }
    for queue, (account, copy) in SOURCES.items():
        await shop.create(queue, retention=retention)
        limits = {"max_msgs": 5, "discard": "new"}
        await clients[account].create(copy, sources=[links[queue]], **limits)
    for queue, (account, copy) in SOURCES.items():
        await wait_consumer(shop, queue)
        await clients[account].wait_for(copy, await shop.publish(queue, 5))
    return clients


async def expect_all_jobs(
    clients: dict[str, Plain], jobs: dict[str, list[str]]
) -> None:
    for queue, (account, copy) in SOURCES.items():
        config = (await clients[account].api(f"STREAM.INFO.{copy}"))["config"]
        await clients[account].api(f"STREAM.UPDATE.{copy}", config | {"max_msgs": -1})
    for queue, (account, copy) in SOURCES.items():
        await clients[account].wait_for(copy, jobs[queue])


@slow
async def replaced_copy_costs_no_job_of_an_interest_stream(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        clients = await start_with_full_sources(servers, "interest")
        shop = clients["shop"]
        await servers.expect(0, f"backup system b {servers.logins()}")
        jobs = {queue: await shop.publish(queue, 10) for queue in SOURCES}
        for queue, (account, copy) in SOURCES.items():
            options = f"--if-exists replace --include {account}/{copy}"
            restore = f"restore system b {options} {servers.logins()}"
            await servers.expect(15, restore, "drops the jobs that wait")
            config = {"durable_name": "brief", "inactive_threshold": 600 * 10**9}
            body = {"stream_name": queue, "config": config}
            await shop.api(f"CONSUMER.CREATE.{queue}.brief", body)
            await servers.expect(15, restore, "drops the jobs that wait")
            await shop.add_consumer(queue, "keeper")
            await servers.expect(0, restore)
        await expect_all_jobs(clients, jobs)


@slow
async def unlisted_consumer_of_a_copy_can_have_jobs(path: Path) -> None:
    """Old servers hide that consumer. A worker has received the first job."""
    async with Servers(path, accounts=("shop",), version="2.12.8") as servers:
        shop = await start_with_worker_and_copy(servers, 3)
        await work(shop, "JOBS", 1)
        await servers.expect(0, "backup stream COPY b --context shop")
        restore = "restore stream b --if-exists replace --context shop --dry-run"
        await servers.expect(15, restore, "drops the jobs that wait")
        await work(shop, "JOBS", 2)
        await wait_empty(shop, "JOBS")
        await servers.expect(0, restore)


@slow
async def silent_half_of_a_queue_and_its_copy_is_no_evidence(path: Path) -> None:
    """One queue is on the node that fails, and the copy of the other one."""

    async def place(stream: str, node: str, **config: object) -> None:
        await shop.create(stream, placement={"tags": [node]}, **config)

    async with Servers(path, nodes=3, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop, logins = await servers.login("shop"), servers.logins()
        await shop.create("SPLIT", retention="interest", num_replicas=2)
        group = (await shop.api("STREAM.INFO.SPLIT"))["cluster"]
        staying, failing = group["leader"], group["replicas"][0]["name"]
        await place("OF_SPLIT", staying, sources=[{"name": "SPLIT"}])
        await wait_consumer(shop, "SPLIT")
        await shop.wait_for("OF_SPLIT", await shop.publish("SPLIT", 3))
        await place("JOBS", staying, retention="workqueue")
        jobs = await shop.publish("JOBS", 10)
        await servers.expect(0, f"backup system b {logins}")
        await place("OF_JOBS", failing, sources=[{"name": "JOBS"}])
        await shop.wait_for("OF_JOBS", jobs)
        await wait_empty(shop, "JOBS")
        audit = "audit --backups b --include JOBS --context shop"
        assert "their state" not in (await servers.run(f"lifeboat {audit}")).stdout
        servers.kill(failing)

        replace = "restore stream b/shop/OF_SPLIT --if-exists replace --dry-run"
        replace += " --context shop"
        await until(lambda: servers.expect(15, replace, "stream without a leader"), 120)
        await servers.expect(11, audit, "their state could not be read")
        resume = f"restore system b --resume --include shop/JOBS {logins}"
        await servers.expect(15, resume, "their state could not be read")


@slow
async def copy_is_not_replaced_while_only_it_has_jobs(
    path: Path,
) -> None:
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.create("COPY", sources=[{"name": "JOBS"}], max_msgs=5, discard="new")
        jobs = await shop.publish("JOBS", 5)
        await shop.wait_for("COPY", jobs)
        jobs += await shop.publish("JOBS", 10)
        await servers.expect(0, "backup account b --context shop")
        replace = "--if-exists replace --context shop"
        await servers.expect(0, f"restore stream b/COPY {replace} --dry-run")
        config = (await shop.api("STREAM.INFO.COPY"))["config"]
        await shop.api("STREAM.UPDATE.COPY", config | {"max_msgs": -1})
        await shop.wait_for("COPY", jobs)
        await wait_empty(shop, "JOBS")
        await servers.expect(
            15, f"restore stream b/COPY {replace}", "only the existing"
        )
        await shop.api("STREAM.DELETE.COPY")
        await servers.expect(
            12, f"restore stream b/COPY {replace} --dry-run", "from sequence 6 to 15"
        )
        await servers.expect(0, f"restore stream b/JOBS {replace}")
        await servers.expect(0, f"restore stream b/COPY {replace} --set max_msgs=-1")
        await shop.wait_for("COPY", jobs)


@slow
async def new_life_of_a_copy_keeps_its_jobs(path: Path) -> None:
    """Each copy begins again, empty or from an older backup, and stays below its last sequence."""

    async def feed(count: int) -> list[str]:
        jobs = await shop.publish("JOBS", count)
        await shop.wait_for("COPY", jobs)
        await wait_empty(shop, "JOBS")
        return jobs

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.create("COPY", sources=[{"name": "JOBS"}])
        for directory, count in (("early", 2), ("b", 8)):
            await feed(count)
            await servers.expect(0, f"backup stream COPY {directory} --context shop")
        replace = "restore stream b --if-exists replace --context shop"
        for is_restored in (False, True):
            await shop.api("STREAM.DELETE.COPY")
            if is_restored:
                await servers.expect(12, "restore stream early --context shop")
            else:
                await shop.create("COPY", sources=[{"name": "JOBS"}])
            await servers.expect(12 if is_restored else 0, f"{replace} --dry-run")
            jobs = await feed(3)
            await servers.expect(15, replace, "only the existing")
            await shop.wait_for("COPY", jobs)
        # A new queue stays below the position of the backup, and then reaches it.
        for stream in ("COPY", "JOBS"):
            await shop.api(f"STREAM.DELETE.{stream}")
        await shop.create("JOBS", retention="workqueue")
        await shop.create("COPY", sources=[{"name": "JOBS"}])
        for count in (3, 7):
            jobs = await feed(count)
            await servers.expect(15, replace, "only the existing")
            await shop.wait_for("COPY", jobs)


@slow
async def copy_keeps_the_jobs_that_it_takes_after_the_plan(path: Path) -> None:
    """The restore waits for the lock of another one, while a stream gets messages."""

    async def replace_during(stream: str) -> tuple[int, list[str]]:
        lock = await shop.client.subscribe("_INBOX.lifeboat.held.$JS.API.all.streams")
        await shop.client.flush()
        restore = "restore stream b --if-exists replace --context shop"
        running = asyncio.create_task(servers.run(f"lifeboat {restore}"))
        await lock.next_msg(60)
        payloads = await shop.publish(stream, 3)
        await shop.wait_for("COPY", payloads)
        await wait_empty(shop, "JOBS")
        await lock.unsubscribe()
        return (await running).code, payloads

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.create("EVENTS")
        await shop.create("COPY", sources=[{"name": "JOBS"}, {"name": "EVENTS"}])
        for stream in ("JOBS", "EVENTS"):
            await shop.wait_for("COPY", await shop.publish(stream, 5))
        await servers.expect(0, "backup stream COPY b --context shop")
        for stream, expected in (("EVENTS", 0), ("JOBS", 15)):
            code, payloads = await replace_during(stream)
            assert code == expected, (stream, code)
            await shop.wait_for("COPY", payloads)
        # The refused restore has given its subjects back.
        await shop.publish("COPY", 1)


async def older_job_hides_none_that_a_copy_has_taken(path: Path) -> None:
    """The filter of the copy leaves the first job in the queue."""

    async def probe() -> None:
        assert (await shop.api("STREAM.INFO.JOBS"))["state"]["messages"] == 1

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.request("JOBS.other")
        await shop.create(
            "COPY", sources=[{"name": "JOBS", "filter_subject": "JOBS.x"}]
        )
        await shop.wait_for("COPY", await shop.publish("JOBS", 5))
        await servers.expect(0, "backup stream COPY b --context shop")
        restore = "restore stream b --if-exists replace --context shop"
        await servers.expect(0, f"{restore} --dry-run")
        jobs = await shop.publish("JOBS", 5)
        await shop.wait_for("COPY", jobs)
        await until(probe)
        await servers.expect(15, restore, "only the existing")
        await shop.wait_for("COPY", jobs)


@slow
async def plan_names_the_jobs_that_wait_for_a_lost_copy(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await start_with_full_sources(servers, "interest")
        await servers.expect(0, "backup stream OF_NEAR b --context shop")
        servers.stop()
        shutil.rmtree(path / "n1/jetstream/shop/streams/OF_NEAR")
        await servers.start()
        shop = await servers.login("shop")
        jobs = await shop.publish("NEAR", 10)
        restore = "restore stream b --context shop --set max_msgs=-1"
        await servers.expect(0, restore, "if this restore fails")
        await shop.wait_for("OF_NEAR", jobs)


@slow
async def replaced_copy_takes_no_job_of_its_restored_queue(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        clients = await start_with_full_sources(servers, "workqueue")
        shop = clients["shop"]
        restore = f"restore system --if-exists replace {servers.logins()}"
        await servers.expect(0, f"backup system idle {servers.logins()}")
        await servers.expect(0, f"{restore} idle --dry-run")
        jobs = {queue: await shop.publish(queue, 10) for queue in SOURCES}
        await servers.expect(0, f"backup system b {servers.logins()}")
        result = await servers.expect(15, f"{restore} b")
        assert result.stderr.count("would take jobs of the restored") == 4, result
        for account, copy in SOURCES.values():
            await clients[account].api(f"STREAM.DELETE.{copy}")
        await servers.expect(0, f"{restore} b")
        await expect_all_jobs(clients, jobs)


@slow
async def mirror_that_is_ahead_does_not_lengthen_its_queue(path: Path) -> None:
    async def feed(count: int) -> None:
        await shop.wait_for("COPY", await shop.publish("JOBS", count))
        await wait_empty(shop, "JOBS")

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop, logins = await servers.login("shop"), servers.logins()
        await shop.create("JOBS", retention="interest")
        await shop.create("COPY", mirror={"name": "JOBS"})
        await wait_consumer(shop, "JOBS")
        await feed(10)
        await servers.expect(0, f"backup system b/1 {logins}")
        await feed(10)
        await shop.api("STREAM.DELETE.JOBS")
        await servers.expect(
            0, f"restore system b/1 --include shop/JOBS {HARM} {logins}"
        )
        await servers.expect(
            11, f"triage {logins}", "keep them with a durable consumer"
        )
        await servers.expect(12, f"backup system b/2 {logins}", "ahead of its upstream")
        result = await servers.run(f"lifeboat triage --json --backups b {logins}")
        assert cases_of(result.json)["shop/JOBS"] == "healthy", result


async def restored_mirror_skips_no_job_of_a_new_queue(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.create("COPY", mirror={"name": "JOBS"})
        jobs = await shop.publish("JOBS", 10)
        await shop.wait_for("COPY", jobs)
        await wait_empty(shop, "JOBS")
        await servers.expect(0, f"backup system b {servers.logins()}")
        for stream in ("COPY", "JOBS"):
            await shop.api(f"STREAM.DELETE.{stream}")
        await shop.create("JOBS", retention="workqueue")
        jobs += await shop.publish("JOBS", 15)
        await servers.expect(0, f"triage --apply --yes --backups b {servers.logins()}")
        await shop.wait_for("COPY", jobs)
        assert await shop.read("COPY") == jobs


@slow
async def purge_behind_a_full_source_is_found(path: Path) -> None:
    async def probe() -> None:
        info = await billing.api("STREAM.INFO.COPY")
        assert info["state"]["messages"] == 5 and info["sources"][0]["lag"] > 0

    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("JOBS", retention="workqueue", max_bytes=64 << 20)
        await shop.publish("JOBS", 15)
        link = upstream("billing", "shop", "JOBS")
        await billing.create("COPY", sources=[link], max_msgs=5, discard="new")
        await until(probe)
        await servers.expect(0, f"backup system b {servers.logins()}")
        triage = f"triage --backups b {servers.logins()} --allow stream-full"
        assert "does not have" not in (await servers.run(f"lifeboat {triage}")).stdout
        await shop.api("STREAM.PURGE.JOBS")
        loss = "10 messages that its copy COPY does not have"
        await until(lambda: servers.expect(11, triage, loss))
        await shop.publish("JOBS", 1)
        await until(lambda: servers.expect(11, triage, loss))


@slow
async def source_of_a_queue_resumes_as_advised(path: Path) -> None:
    async def set_sources(*sources: Json) -> None:
        await shop.api("STREAM.UPDATE.COPY", config | {"sources": list(sources)})

    async def expect_positions(*positions: int) -> None:
        consumers = (await shop.api("CONSUMER.LIST.JOBS"))["consumers"]
        assert tuple(one["delivered"]["stream_seq"] for one in consumers) == positions

    async with Servers(path, accounts=("shop",), version="2.14.6") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue")
        await servers.expect(0, "backup stream JOBS b --context shop")
        await shop.create("COPY", sources=[{"name": "JOBS"}])
        await shop.wait_for("COPY", await shop.publish("JOBS", 5))
        await shop.api("STREAM.DELETE.JOBS")
        advice = "opt_start_seq 1; for a queue as upstream, remove the source"
        await servers.expect(0, f"restore stream b {HARM} --context shop", advice)
        await until(lambda: expect_positions(5))
        result = await servers.expect(11, f"triage {servers.logins()}", advice)
        assert "wait two minutes" not in result.stdout, result
        config = (await shop.api("STREAM.INFO.COPY"))["config"]
        await set_sources()
        await until(expect_positions)
        await set_sources(
            {"name": "JOBS", "filter_subject": "JOBS.>", "opt_start_seq": 1}
        )
        await shop.wait_for("COPY", await shop.publish("JOBS", 2))
