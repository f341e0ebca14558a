"""Cases of mirrors and sources whose upstream is a queue, or a mirror itself."""

import json
import re
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import SHOP, add_worker, shop_servers, start
from lifeboat_tests.commands.audit.rollbacks import LOGINS
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies import drain, start_with_queue
from lifeboat_tests.commands.triage.accounts import cases_of, unchecked_streams
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.support.fixtures import follow_triage
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers, upstream

JOBS = 5000


async def wait_end(client: Plain, stream: str, count: int) -> None:
    async def probe() -> None:
        state = (await client.api(f"STREAM.INFO.{stream}"))["state"]
        assert (state["messages"], state["last_seq"]) == (count, count), state

    await until(probe)


async def restore_under_source(servers: Servers, code: int, *texts: str) -> list[str]:
    """Loses and restores JOBS after ARCHIVE has taken 30 jobs. Returns those."""
    shop = await servers.login("shop")
    jobs = await shop.publish("JOBS", 30)
    await shop.wait_for("ARCHIVE", jobs)
    await wait_drained(shop, "JOBS")
    await servers.expect(0, "backup stream JOBS b --context shop")
    await shop.api("STREAM.DELETE.JOBS")
    await servers.expect(code, "restore stream b --context shop", *texts)
    return jobs


async def wait_drained(client: Plain, stream: str) -> None:
    async def probe() -> None:
        state = (await client.api(f"STREAM.INFO.{stream}"))["state"]
        assert state["messages"] == 0, state

    await until(probe)


@slow
async def running_source_gets_all_new_jobs_of_a_restored_queue(path: Path) -> None:
    for version in ("2.14.6", "2.15.1"):
        async with Servers(
            path / version, accounts=("shop",), version=version
        ) as servers:
            await servers.start()
            shop = await servers.login("shop")
            await shop.create("JOBS", retention="workqueue")
            await shop.create("ARCHIVE", sources=[{"name": "JOBS"}])
            jobs = await restore_under_source(servers, 0)
            await shop.wait_for("ARCHIVE", jobs + await shop.publish("JOBS", 50))


@slow
async def running_copies_that_must_connect_again_are_named(path: Path) -> None:
    async with Servers(path / "own", accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop, own = await servers.login("shop"), {"deliver_subject": "to.archive"}
        await shop.create("JOBS", retention="workqueue")
        config = {"durable_name": "c", "ack_policy": "flow_control", **own}
        await shop.api(
            "CONSUMER.CREATE.JOBS.c", {"stream_name": "JOBS", "config": config}
        )
        source = {"name": "JOBS", "consumer": {"name": "c", **own}}
        await shop.create("ARCHIVE", sources=[source])
        jobs = await restore_under_source(servers, 12, "through a consumer of its own")
        config = (await shop.api("STREAM.INFO.ARCHIVE"))["config"]
        for sources in ([], [source]):
            await shop.api("STREAM.UPDATE.ARCHIVE", {**config, "sources": sources})
        await shop.wait_for("ARCHIVE", jobs + await shop.publish("JOBS", 50))

    async with Servers(path / "old", accounts=("shop",), version="2.12.8") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="interest")
        await shop.create("ARCHIVE", sources=[{"name": "JOBS"}])

        async def is_connected() -> None:
            info = await shop.api("STREAM.INFO.ARCHIVE")
            assert info["sources"][0]["active"] >= 0, info

        await until(is_connected)
        jobs = await restore_under_source(servers, 12, "keeps no messages for stream")
        await shop.add_consumer("JOBS", "unused")
        await shop.wait_for("ARCHIVE", jobs + await shop.publish("JOBS", 50))


@slow
async def copies_far_ahead_of_their_consumers_follow_again(path: Path) -> None:
    """The queues are saved with a backlog, and their copies after they have taken it."""
    copies: dict[str, Json] = {
        "SOURCE": {"sources": [{"name": "TO_SOURCE"}]},
        "MIRROR": {"mirror": {"name": "TO_MIRROR"}},
    }

    async def restart_moving_copies(source: Path, target: Path) -> Plain:
        servers.stop()
        for name in copies:
            (source / name).rename(target / name)
        await servers.start()
        return await servers.login("shop")

    async def expect_flow(count: int) -> None:
        shop = await servers.login("shop")
        for name in copies:
            await shop.publish(f"TO_{name}", 1)
        for name in copies:
            await wait_end(shop, name, count)

    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        for name, config in copies.items():
            await shop.create(f"TO_{name}", retention="workqueue")
            await shop.create(name, **config)
        await expect_flow(1)
        streams = path / "n1/jetstream/shop/streams"
        shop = await restart_moving_copies(streams, path)
        for queue in (f"TO_{name}" for name in copies):
            await shop.publish(queue, JOBS - 1)
            await servers.expect(0, f"backup stream {queue} b/{queue} --context shop")
        await servers.expect(0, f"backup system queues {servers.logins()}")
        shop = await restart_moving_copies(path, streams)
        for name in copies:
            await wait_end(shop, name, JOBS)
            await servers.expect(0, f"backup stream {name} b/{name} --context shop")
        await servers.rebuild()
        await servers.expect(12, "restore account b --context shop", "copied-jobs")
        await expect_flow(JOBS + 1)

        await servers.rebuild()
        await servers.expect(0, "restore stream b/TO_SOURCE --context shop")
        result = await servers.expect(12, "restore stream b/SOURCE --context shop")
        triage = "lifeboat triage --sys-context sys"

        async def probe() -> None:
            (await servers.run(triage)).expect(11, "wait for SOURCE, which takes none")

        await until(probe)
        resume = f"restore system queues --resume --include shop/TO_SOURCE {servers.logins()}"
        await servers.expect(12, resume, "can stop receiving messages")
        remedy = re.search(r"send (\{.*\}) to (\S+)", result.stderr)
        assert remedy, result
        await (await servers.login("shop")).request(remedy[2], json.loads(remedy[1]))
        # This copy survives the restore of its upstream.
        await servers.expect(0, "restore stream b/MIRROR --context shop")
        await servers.expect(12, "restore stream b/TO_MIRROR --context shop")
        await expect_flow(JOBS + 1)


@slow
async def lost_middle_of_a_chain_costs_no_later_mirror(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await shop.create("MIDDLE", mirror={"name": "ORDERS"})
        await billing.create("END", mirror=upstream("billing", "shop", "MIDDLE"))
        await billing.wait_for("END", await shop.publish("ORDERS", 10))
        await servers.expect(0, f"backup system b {servers.logins()}")
        await billing.wait_for("END", await shop.publish("ORDERS", 6))
        await shop.api("STREAM.DELETE.MIDDLE")
        result = (await servers.run(f"{LOGINS} --backups b")).expect(10).json
        assert cases_of(result)["billing/END"] == "healthy", result
        await follow_triage(servers, "--backups b --context shop --context billing")
        await billing.wait_for("END", await shop.publish("ORDERS", 2))
        assert await billing.read("END") == await shop.read("ORDERS")


@slow
async def queue_that_follows_its_restored_upstream_is_no_harm(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.12.8") as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        await servers.expect(0, f"backup system b {servers.logins()}")
        await drain(shop, (await shop.publish("ORDERS", 5))[-1])
        restore = f"restore system b --resume {servers.logins()}"
        await servers.expect(0, restore)
        await shop.api("STREAM.DELETE.ORDERS")
        for _ in range(2):
            await servers.expect(12, restore, "its position is unknown")
            await shop.publish("ORDERS", 1)


async def salvage_takes_no_position_from_an_older_backup(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        await servers.expect(0, "backup account b --context shop")
        await drain(shop, (await shop.publish("ORDERS", 5))[-1])
        servers.stop()
        await servers.expect(0, "salvage n1 b --out saved")
        await servers.rebuild()
        restore = "restore account saved/shop --context shop"
        await servers.expect(12, restore, "does not have the position of source")


async def restored_mirror_of_a_bucket_may_replace_all_values(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("KV", max_msgs_per_subject=1)
        await shop.create("COPY", mirror={"name": "KV"}, max_msgs_per_subject=1)
        await shop.wait_for("COPY", await shop.publish("KV", 1))
        await servers.expect(0, f"backup system b {servers.logins()}")
        await shop.api("STREAM.DELETE.COPY")
        payloads = await shop.publish("KV", 1)
        for _ in range(2):
            await servers.expect(0, f"restore system b --resume {servers.logins()}")
            await shop.wait_for("COPY", payloads)
        await servers.expect(0, f"triage --backups b {servers.logins()}")


async def work(client: Plain, queue: str, jobs: int) -> None:
    for _ in range(jobs):
        pull = f"$JS.API.CONSUMER.MSG.NEXT.{queue}.worker"
        await (await client.client.request(pull, b"1", 10, old_style=True)).ack_sync(10)


async def wait_empty(client: Plain, queue: str) -> None:
    async def probe() -> None:
        assert (await client.api(f"STREAM.INFO.{queue}"))["state"]["messages"] == 0

    await until(probe)


@slow
async def replicated_queue_that_ends_with_a_gap_is_known_as_restored(
    path: Path,
) -> None:
    async def move_leader() -> None:
        await shop.api("STREAM.LEADER.STEPDOWN.JOBS")
        state = (await shop.api("STREAM.INFO.JOBS"))["state"]
        assert state["last_ts"] != saved["last_ts"]

    async with Servers(path, nodes=3, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("JOBS", retention="workqueue", num_replicas=3)
        await shop.add_consumer("JOBS", "worker")
        await shop.publish("JOBS", 10)
        await shop.api("STREAM.MSG.DELETE.JOBS", {"seq": 10})
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        saved = json.loads((path / "b/1/shop/JOBS/backup.json").read_text())["state"]
        await shop.api("STREAM.DELETE.JOBS")
        await servers.expect(0, f"restore system b/1 {servers.logins()}")
        await work(shop, "JOBS", 9)
        await wait_empty(shop, "JOBS")
        await until(move_leader)
        for directory in ("b/2", "b/3"):
            await until(
                lambda: servers.expect(0, f"triage --backups b {servers.logins()}")
            )
            await servers.expect(0, f"backup system {directory} {servers.logins()}")
            await shop.publish("JOBS", 1)


@slow
async def restored_queues_are_healthy_only_if_their_jobs_are_done(path: Path) -> None:
    """A worker or a source empties a queue, or a purge does, or a new queue replaces it."""
    fates = ("DONE", "PURGED", "NEW")
    worked, copied = ([f"{taker}_{fate}" for fate in fates] for taker in "WS")

    async def create(queue: str) -> None:
        await shop.create(queue, retention="workqueue")
        if queue in worked:
            await shop.add_consumer(queue, "worker")
        else:
            await shop.create(f"OF_{queue}", sources=[{"name": queue}])
        payloads = await shop.publish(queue, 30)
        if queue in worked:
            await work(shop, queue, 30)
        else:
            await shop.wait_for(f"OF_{queue}", payloads[-1:])

    async def expect_cases(queues: list[str], *options: str) -> None:
        for command in (LOGINS, "lifeboat triage --sys-context sys --json"):
            for backups in options:
                result = await servers.run(f"{command} {backups}")
                cases = cases_of(result.json)
                for name in queues:
                    is_healthy = cases[f"shop/{name}"] == "healthy"
                    if (
                        is_healthy
                        and not name.endswith("DONE")
                        and (path / "b/2").exists()
                    ):
                        assert name in unchecked_streams(result.json, "whether"), result
                    else:
                        assert is_healthy == name.endswith("DONE"), (name, result)

    async with Servers(path, accounts=ACCOUNTS, version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        for queue in worked + copied:
            await create(queue)
        for queue in copied:
            await wait_empty(shop, queue)
            await servers.expect(0, f"backup stream OF_{queue} {queue} --context shop")
        servers.stop()
        for queue in copied:
            shutil.rmtree(path / f"n1/jetstream/shop/streams/OF_{queue}")
        await servers.start()
        shop = await servers.login("shop")
        for queue in worked + copied:
            await shop.publish(queue, 20)
        for target in ("b/1", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")

        await servers.rebuild()
        await servers.expect(0, f"restore system b/1 {servers.logins()}")
        shop = await servers.login("shop")
        await work(shop, "W_DONE", 20)
        for queue in ("W_PURGED", "S_PURGED"):
            await shop.api(f"STREAM.PURGE.{queue}")
        for queue, code in (("S_DONE", 0), ("S_PURGED", 12)):
            await servers.expect(code, f"restore stream {queue} --context shop")
        for queue in ("W_NEW", "S_NEW"):
            await shop.api(f"STREAM.DELETE.{queue}")
            await create(queue)
            await shop.publish(queue, 20)
        await work(shop, "W_NEW", 20)
        for queue in worked + copied:
            await wait_empty(shop, queue)

        await expect_cases(worked + copied, "--backups b", "--repo r")
        for queue in worked + copied:
            resume = f"restore system b/1 --resume --include shop/{queue}"
            code = 0 if queue.endswith("DONE") else 15
            await servers.expect(code, f"{resume} {servers.logins()}")
        for directory in ("b/2", "b/3"):
            await servers.expect(0, f"backup system {directory} {servers.logins()}")
            await expect_cases(worked + copied, "--backups b")
            for queue in ("W_DONE", "S_DONE"):
                await shop.publish(queue, 3)
        await shop.publish("W_PURGED", 3)
        streams = (await servers.run(f"{LOGINS} --backups b/1")).json["streams"]
        purged = next(one for one in streams if one["stream"] == "W_PURGED")
        assert "none of its consumers has received" in purged["detail"], purged
        for queue in ("W_DONE", "W_PURGED"):
            await shop.publish(queue, 100)
            await work(shop, queue, 95)
        await expect_cases(["W_DONE", "W_PURGED"], "--backups b")


@slow
async def later_work_hides_no_purge_between_two_backups(path: Path) -> None:
    """The backup after the purge has new jobs, or none."""

    async def save(directory: str) -> None:
        for target in (directory, "--repo r --allow incident"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")

    async def expect_cases(backups: str, **expected: str) -> None:
        result = (await servers.run(f"{LOGINS} {backups}")).expect(11, "lost 20")
        assert cases_of(result.json) == {f"shop/{k}": v for k, v in expected.items()}

    waiting = {"BUSY": 2, "EMPTY": 0, "DONE": 0}
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for queue in waiting:
            await shop.create(queue, retention="workqueue")
            await shop.add_consumer(queue, "worker")
            await shop.publish(queue, 20)
        await save("b/1")
        await work(shop, "DONE", 20)
        for queue, jobs in waiting.items():
            if queue != "DONE":
                await shop.api(f"STREAM.PURGE.{queue}")
            await shop.publish(queue, jobs)
        await save("b/2")
        for queue in waiting:
            await shop.publish(queue, 100)
            await work(shop, queue, 95)
        await save("b/3")
        await expect_cases("--repo r", BUSY="unknown", EMPTY="unknown", DONE="healthy")
        result = (await servers.run(f"{LOGINS} --backups b")).expect(0).json
        assert unchecked_streams(result, "workers have finished") == set(waiting)


@slow
async def purge_counts_until_its_queue_is_restored(path: Path) -> None:
    """The older server keeps the creation times of what it restores."""

    async def check(servers: Servers, retries: int) -> None:
        await servers.start()
        shop, source = await servers.login("shop"), f"--repo r {servers.logins()}"
        for queue in ("LOST", "RESTORED"):
            await shop.create(queue, retention="workqueue")
            await shop.add_consumer(queue, "worker")
            await shop.publish(queue, 20)
        await servers.expect(0, f"backup system {source}")
        for queue in ("LOST", "RESTORED"):
            await shop.api(f"STREAM.PURGE.{queue}")
        await servers.expect(10, f"backup system {source}", "lost 20")
        options = "--at last-good --if-exists replace --include shop/RESTORED"
        await servers.expect(0, f"restore system {options} {source}")
        await shop.publish("LOST", 40)
        for _ in range(retries):
            pull = "$JS.API.CONSUMER.MSG.NEXT.LOST.worker"
            await (await shop.client.request(pull, b"1", 10, old_style=True)).nak()
        await work(shop, "LOST", 35)
        for _ in range(2):
            await servers.expect(0, f"backup system {source}")
            await work(shop, "RESTORED", 5)
            result = (await servers.run(f"lifeboat triage --json {source}")).json
            assert cases_of(result)["shop/RESTORED"] == "healthy", result
            assert cases_of(result)["shop/LOST"] == "unknown", result

    for version, retries in (("2.12.8", 0), ("2.15.1", 30)):
        async with Servers(path / version, accounts=("shop",), version=version) as one:
            await check(one, retries)


@slow
async def distant_limit_explains_no_purge_of_a_queue(path: Path) -> None:
    """Each queue has 20 jobs at its backup. Limits evict those of two, and the others are purged."""
    queues: dict[str, Json] = {
        "COUNT_PURGED": {"max_msgs": 1000},
        "SIZE_PURGED": {"max_bytes": 1 << 30},
        "COUNT_FULL": {"max_msgs": 20},
        "SIZE_FULL": {"max_bytes": 3000},
    }
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for queue, limits in queues.items():
            await shop.create(queue, retention="workqueue", **limits)
            await shop.add_consumer(queue, "worker")
            await shop.publish(queue, 20)
        for target in ("b", "--repo r"):
            await servers.expect(0, f"backup system {target} {servers.logins()}")
        for queue in queues:
            if queue.endswith("PURGED"):
                await shop.api(f"STREAM.PURGE.{queue}")
            await shop.publish(queue, 40)
            await work(shop, queue, 3)
        await servers.expect(10, f"backup system --repo r {servers.logins()}")
        for command in (LOGINS, "lifeboat triage --sys-context sys --json"):
            for backups in ("--backups b", "--repo r"):
                result = await servers.run(f"{command} {backups}")
                cases = cases_of(result.json)
                harmed = {name for name, case in cases.items() if case != "healthy"}
                assert harmed == {f"shop/{queue}" for queue in queues}, result
                for row in result.json["streams"]:
                    is_lost = "that its limits do not remove" in row["detail"]
                    assert is_lost == row["stream"].endswith("PURGED"), row


async def start_with_worker_and_copy(servers: Servers, jobs: int) -> Plain:
    await servers.start()
    shop = await servers.login("shop")
    await shop.create("JOBS", retention="interest")
    await shop.add_consumer("JOBS", "worker")
    await shop.create("COPY", sources=[{"name": "JOBS"}])
    await shop.wait_for("COPY", await shop.publish("JOBS", jobs))
    return shop


async def copy_hides_no_purge_of_the_jobs_of_a_worker(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await start_with_worker_and_copy(servers, 10)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        await servers.expect(0, f"restore system b {servers.logins()}")
        await (await servers.login("shop")).api("STREAM.PURGE.JOBS")
        await servers.expect(11, f"triage --backups b {servers.logins()}", "lost 10")


async def consumer_of_a_source_does_not_count_towards_the_limit(path: Path) -> None:
    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue", max_consumers=1)
        await add_worker(shop, "JOBS", filter_subject="JOBS.own")
        await shop.create("ALL", sources=[{"name": "JOBS"}])
        await shop.wait_for("ALL", await shop.publish("JOBS", 2))
        await servers.expect(0, f"backup account b {SHOP}")
        for stream in ("ALL", "JOBS"):
            await shop.api(f"STREAM.DELETE.{stream}")

        await servers.expect(0, f"restore account b {SHOP}")
        assert await shop.api("CONSUMER.INFO.JOBS.worker")
