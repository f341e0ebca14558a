"""A backup that can lack something does not exit with 0."""

import json
from functools import partial
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Result, Servers
from lifeboat_tests.support.workers import add_far_context, add_worker, repeat

QUEUES = ("A", "B", "C", "D", "E", "F")


def open_findings(result: Result) -> set[str]:
    findings = result.json["findings"]
    serious = (finding for finding in findings if finding["kind"] != "information")
    return {finding["name"] for finding in serious if not finding["allowed"]}


async def backup_of_nothing_is_incomplete(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        account = "backup account --context shop"
        empty = await servers.expect(12, f"{account} empty --json")
        assert open_findings(empty) == {"no-streams"}
        await servers.expect(0, f"{account} accepted --allow no-streams")
        await servers.expect(12, f"backup system system {servers.logins()}")

        await (await servers.login("shop")).create("ORDERS")
        named = f"{account} --include ORDERS --include ORDRES"
        await servers.expect(12, f"{named} typo", "Incomplete. ", "`ORDRES` matches")
        await servers.expect(12, f"{named} other --allow no-streams:OTHER")
        await servers.expect(0, f"{named} known --allow no-streams:ORDRES")
        await servers.expect(0, f"{account} pattern --include ORDERS --include 'KV_*'")
        await servers.expect(2, f"{account} wrong --allow no-stream", "`no-streams`")


@slow
async def jobs_that_workers_keep_passing_on_are_saved_or_missed(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        await add_far_context(servers, "shop")
        shop = await servers.login("shop")
        for queue in QUEUES:
            await shop.create(queue, retention="workqueue")
        for queue, output in zip(QUEUES, (*QUEUES[1:], QUEUES[0]), strict=True):
            await add_worker(shop, queue, output)
        jobs = await shop.publish("A", 4)

        codes = set()
        for night in range(2):
            backup = await servers.run(
                f"lifeboat backup account {night} --context far --json"
            )
            saved = set()
            for queue in QUEUES:
                lines = (await servers.run(f"lifeboat cat {night}/{queue}")).stdout
                saved |= {json.loads(line)["payload"] for line in lines.splitlines()}
            if backup.code == 0:
                assert saved == set(jobs)
            else:
                assert open_findings(backup.expect(12)) == {"jobs-in-transit"}
                await servers.expect(12, f"verify {night}")
            codes.add(backup.code)
        assert 12 in codes, "the workers were too slow for this test"

        accepted = "backup account accepted --context far --allow jobs-in-transit"
        await servers.expect(0, accepted)
        await servers.expect(0, "verify accepted")


@slow
async def distant_queues_whose_jobs_end_there_are_complete(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        await add_far_context(servers, "shop")
        shop = await servers.login("shop")
        for queue in QUEUES[:3]:
            await shop.create(queue, retention="workqueue")
            await add_worker(shop, queue)
            repeat(servers, 0.01, partial(shop.publish, queue, 1))
        for night in range(3):
            await servers.expect(0, f"backup account {night} --context far")


async def jwts_that_no_resolver_lists_are_missed(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        servers.has_full_resolver = False
        await servers.start(pushes=False)
        await (await servers.login("shop")).create("ORDERS")
        backup = f"backup system {servers.logins()}"
        first = await servers.expect(12, f"{backup} first --json")
        assert open_findings(first) == {"unlisted-jwts"}
        await servers.expect(0, f"{backup} accepted --allow unlisted-jwts")
        await servers.expect(0, "verify accepted")


@slow
async def list_of_a_server_without_its_peers_is_not_trusted(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        system = await servers.login("sys")
        report = await system.request("$SYS.REQ.SERVER.PING.JSZ", {"leader_only": True})
        leader = report["server"]["name"]
        await shop.create("LOCAL", placement={"tags": [leader]})
        await shop.create("SHARED", num_replicas=3)

        async def lead() -> None:
            info = await shop.api("STREAM.INFO.SHARED")
            if info["cluster"].get("leader") != leader:
                body = {"placement": {"preferred": leader}}
                await shop.request("$JS.API.STREAM.LEADER.STEPDOWN.SHARED", body)
                raise AssertionError("another node leads the stream")

        await until(lead)
        servers.urls = [servers.processes[leader].url]
        shop = await servers.login("shop")
        servers.kill(*(node for node in servers.nodes if node != leader))

        async def miss_followers() -> None:
            cluster = (await shop.request("$JS.API.STREAM.INFO.SHARED"))["cluster"]
            silences = [follower["active"] for follower in cluster["replicas"]]
            assert min(silences) > 3e9

        await until(miss_followers)
        await servers.expect(12, "backup account b --context shop --include 'L*'")
