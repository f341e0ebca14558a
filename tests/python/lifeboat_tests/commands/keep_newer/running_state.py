"""With `--keep-newer`, the present wins: its settings, values and finished work stay."""

import json
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
    update,
)
from lifeboat_tests.commands.keep_newer.messages import (
    KEEP,
    REPLACE,
    VERSIONS,
    put,
    stored,
    values,
)
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import Plain, until

REPUBLISH = f"republish b {SHOP}"


async def expect_idle(shop: Plain, stream: str, name: str = "worker") -> None:
    async def probe() -> None:
        info = await shop.api(f"CONSUMER.INFO.{stream}.{name}")
        assert (info["num_pending"], info["num_ack_pending"]) == (0, 0), info

    await until(probe, 10)


async def add(shop: Plain, counter: str, amount: int) -> int:
    headers = {"Nats-Incr": f"{amount:+}"}
    response = await shop.client.request(counter, b"", 5, headers=headers)
    return int(json.loads(response.data)["val"])


async def later_subjects_and_consumers_stay(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        payloads = await shop.publish("ORDERS", 4)
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await update(shop, "ORDERS", subjects=["ORDERS.>", "returns.>"])
        await add_worker(shop, "ORDERS", "refunds")
        await consume(shop, "ORDERS", 4)
        await shop.api("STREAM.PURGE.ORDERS")
        await put(shop, "returns.new", "returned")

        leaving = ("returns.>", "create them again: refunds", "worker from 4 to 0")
        await servers.expect(0, f"{REPLACE} --dry-run", *leaving)
        await servers.expect(0, f"{KEEP} --dry-run", "gets 4 messages of the backup")
        await servers.expect(0, KEEP)
        await put(shop, "returns.new", "later")
        newer = ["returned", "later"]
        assert await consume(shop, "ORDERS", 6) == payloads + newer
        assert await consume(shop, "ORDERS", 6, "refunds") == payloads + newer


@slow
async def current_work_is_not_repeated_on_three_nodes(path: Path) -> None:
    for version in ("2.12.8", VERSIONS[1]):
        async with shop_servers(path / version, version, nodes=3) as servers:
            shop = await start(servers)
            await shop.create("ORDERS", num_replicas=3)
            await add_worker(shop, "ORDERS")
            saved = await shop.publish("ORDERS", 10)
            await consume(shop, "ORDERS", 3)
            await servers.expect(0, f"backup stream ORDERS b {SHOP}")
            await consume(shop, "ORDERS", 4)
            await shop.api("STREAM.PURGE.ORDERS")
            newer = await shop.publish("ORDERS", 3)
            await consume(shop, "ORDERS", 2)

            await servers.expect(0, KEEP, "worker up to 4 messages")
            assert await shop.read("ORDERS") == saved + newer
            assert set(await consume(shop, "ORDERS", 8)) == {*saved[3:], newer[2]}
            await expect_idle(shop, "ORDERS")


async def queue_gets_back_the_jobs_that_were_waiting(path: Path) -> None:
    for version in VERSIONS:
        async with shop_servers(path / version, version) as servers:
            shop = await start(servers)
            await shop.create("JOBS", retention="workqueue")
            await add_worker(shop, "JOBS")
            saved = await shop.publish("JOBS", 6)
            await servers.expect(0, f"backup stream JOBS b {SHOP}")
            await consume(shop, "JOBS", 2)
            await shop.api("STREAM.PURGE.JOBS")
            newer = await shop.publish("JOBS", 3)
            await consume(shop, "JOBS", 2)

            await servers.expect(0, KEEP, "worker up to 4 messages")
            await servers.expect(0, KEEP, "gets 0 messages")
            assert await consume(shop, "JOBS", 7) == [*saved, newer[2]]
            await expect_idle(shop, "JOBS")


async def queue_guesses_no_jobs_after_a_purge_of_one_subject(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await add_worker(shop, "JOBS")
        for job in ("eu1", "eu2", "us1", "us2"):
            await put(shop, f"JOBS.{job[:2]}", job)
        await servers.expect(0, f"backup stream JOBS b {SHOP}")
        await shop.api("STREAM.PURGE.JOBS", {"filter": "JOBS.eu"})
        assert await consume(shop, "JOBS", 2) == ["us1", "us2"]

        await servers.expect(0, KEEP, "worker up to 2 messages")
        assert await consume(shop, "JOBS", 4) == ["eu1", "eu2", "us1", "us2"]
        await expect_idle(shop, "JOBS")


async def consumer_that_skips_restored_jobs_has_a_way_to_them(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="interest")
        await add_worker(shop, "JOBS", max_deliver=1)
        await add_worker(shop, "JOBS", "slow")
        saved = await shop.publish("JOBS", 3)
        await servers.expect(0, f"backup stream JOBS b {SHOP}")
        await shop.api("STREAM.PURGE.JOBS")
        await shop.publish("JOBS", 1)
        await consume(shop, "JOBS", 1)

        await servers.expect(12, KEEP, "delete it", "worker 3 messages")
        await shop.api("CONSUMER.DELETE.JOBS.worker")
        await servers.expect(0, f"restore consumer b worker {SHOP}")
        assert await consume(shop, "JOBS", 3) == saved


async def jobs_before_the_start_of_their_consumer_are_not_risked(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="interest")
        await add_worker(
            shop,
            "JOBS",
            max_deliver=3,
            deliver_policy="by_start_sequence",
            opt_start_seq=14,
        )
        await shop.publish("JOBS", 2)
        await servers.expect(0, f"backup stream JOBS b {SHOP}")
        await shop.api("STREAM.PURGE.JOBS")
        live = await shop.publish("JOBS", 3)

        await servers.expect(15, KEEP, "3 messages that no consumer waits for")
        assert await shop.read("JOBS") == live


async def waiting_job_keeps_its_place_before_a_saved_one(path: Path) -> None:
    limits = {"retention": "workqueue", "max_msgs_per_subject": 1}
    rejecting = {"discard": "new", "discard_new_per_subject": True}
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        for number, command in enumerate((KEEP, KEEP, REPUBLISH)):
            await shop.create("JOBS", **limits, **(rejecting if number else {}))
            for customer in "ab":
                await put(shop, f"JOBS.{customer}", "saved")
            await servers.expect(0, f"backup stream JOBS b {SHOP}")
            await shop.api("STREAM.PURGE.JOBS")
            await put(shop, "JOBS.a", "waiting")

            await servers.expect(12, command, "1 message", "no room")
            jobs = {("JOBS.a", "waiting"), ("JOBS.b", "saved")}
            assert set(await values(shop, "JOBS")) == jobs
            await shop.api("STREAM.DELETE.JOBS")
            (path / "b").rename(path / f"b{number}")


@slow
async def counter_gets_its_saved_total_once(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("HITS", allow_msg_counter=True)
        for _ in range(10):
            await add(shop, "HITS.home", 100)
        await add(shop, "HITS.idle", -7)
        await servers.expect(0, f"backup stream HITS b {SHOP}")

        for first, second in ((KEEP, REPUBLISH), (REPUBLISH, KEEP)):
            for history in (-1, 1):
                await shop.api("STREAM.DELETE.HITS")
                await shop.create(
                    "HITS", allow_msg_counter=True, max_msgs_per_subject=history
                )
                for _ in range(3):
                    await add(shop, "HITS.home", 1)
                for command in (first, second):
                    # With a history of 1, the earlier totals have no room.
                    result = await servers.run(f"lifeboat {command}")
                    assert result.code in ((0,) if history < 0 else (0, 12)), result
                assert await add(shop, "HITS.home", 0) == 1003
                assert await add(shop, "HITS.idle", 0) == -7


async def counter_without_evidence_of_a_loss_stays(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("OPEN", allow_msg_counter=True, max_msgs_per_subject=1)
        await add(shop, "OPEN.carts", 5)
        await servers.expect(0, f"backup stream OPEN b {SHOP}")
        for amount in (-5, 1):
            await add(shop, "OPEN.carts", amount)

        for command in (KEEP, REPUBLISH):
            await servers.expect(12, command, "unknown whether 1 counter", "had 5")
        assert await add(shop, "OPEN.carts", 0) == 1


@slow
async def archive_keeps_what_its_upstream_has_removed(path: Path) -> None:
    links = {"mirror": {"name": "EDGE"}, "sources": [{"name": "EDGE"}]}
    for version in VERSIONS:
        for kind, link in links.items():
            async with shop_servers(path / f"{kind}-{version}", version) as servers:
                shop = await start(servers)
                await shop.create("EDGE")
                await shop.create("ARCHIVE", **{kind: link})
                payloads = await shop.publish("EDGE", 3)
                await shop.wait_for("ARCHIVE", payloads)
                await servers.expect(0, f"backup stream ARCHIVE b {SHOP}")
                await shop.api("STREAM.PURGE.ARCHIVE")
                payloads += await shop.publish("EDGE", 4)
                await shop.wait_for("ARCHIVE", payloads[3:])
                await shop.api("STREAM.PURGE.EDGE", {"keep": 2})

                (await servers.run(f"lifeboat {KEEP}")).expect(0, "copies 2 messages")
                payloads += await shop.publish("EDGE", 1)
                await shop.wait_for("ARCHIVE", payloads)
                assert await shop.read("ARCHIVE") == payloads


async def unknown_header_is_refused_with_a_restore_beside_it(path: Path) -> None:
    async with shop_servers(path, VERSIONS[1]) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", republish={"src": "ORDERS.>", "dest": "out.>"})
        await put(shop, "ORDERS.x", "saved", Nats_Evict="all")
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        await shop.api("STREAM.PURGE.ORDERS")
        await put(shop, "ORDERS.x", "live")
        live = await stored(shop, "ORDERS")
        events = await shop.client.subscribe("$JS.EVENT.ADVISORY.STREAM.UPDATED.>")

        for command in (f"{KEEP} --dry-run", KEEP, REPUBLISH):
            refusal = await servers.expect(15, command, "Nats-Evict is unknown")
        assert (await stored(shop, "ORDERS"), events.pending_msgs) == (live, 0)
        beside = refusal.stderr.split("`")[1]
        (await servers.run(beside)).expect(0)
        assert await shop.read("ORDERS_restored") == ["saved"]
        await servers.expect(0, f"{REPUBLISH} --force")
        assert await shop.read("ORDERS") == ["live", "saved"]


async def stream_leaves_memory_only_on_request(path: Path) -> None:
    async with shop_servers(path, "2.12.8") as servers:
        shop = await start(servers)
        await shop.create("CACHE", storage="memory")
        payloads = await shop.publish("CACHE", 2)
        await servers.expect(0, f"backup stream CACHE b {SHOP}")
        await shop.api("STREAM.PURGE.CACHE")
        payloads += await shop.publish("CACHE", 1)

        await servers.expect(15, KEEP, "--set storage=file")
        await servers.expect(0, f"{KEEP} --set storage=file")
        assert await shop.read("CACHE") == payloads


async def replaced_memory_stream_leaves_nothing_on_disk(path: Path) -> None:
    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await shop.create("CACHE", storage="memory")
        payloads = await shop.publish("CACHE", 2)
        await servers.expect(0, f"backup stream CACHE b {SHOP}")
        await servers.expect(0, f"restore stream b --if-exists replace {SHOP}")
        assert await shop.read("CACHE") == payloads
        assert not list(path.glob("n1/jetstream/*/streams/*"))
        system = await servers.login("sys")
        health = await system.request("$SYS.REQ.SERVER.PING.HEALTHZ")
        assert health["data"]["status"] == "ok", health
