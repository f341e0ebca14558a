"""A missing stream returns with the permissions that the `nats` CLI needs."""

from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.restricted import RestrictedServers

OF_THE_CLI = [
    "$JS.API.INFO",
    "$JS.API.STREAM.NAMES",
    "$JS.API.STREAM.INFO.*",
    "$JS.API.STREAM.RESTORE.*",
    "$JS.SNAPSHOT.RESTORE.>",
]
READER = ["$JS.API.STREAM.SNAPSHOT.*", "$JS.SNAPSHOT.ACK.>", "$JS.API.CONSUMER.INFO.>"]
PERMISSIONS = {"cli": OF_THE_CLI, "reader": OF_THE_CLI + READER}
OWNER, OPS = f"--context {ACCOUNT}", "--context ops"


async def start(servers: RestrictedServers) -> Plain:
    await servers.start()
    return await servers.login(ACCOUNT)


async def wait_for_worker(shop: Plain, stream: str) -> None:
    """A consumer without a leader drops requests, and these users can't wait for one."""

    async def probe() -> None:
        info = await shop.api(f"CONSUMER.INFO.{stream}.worker")
        assert info and ("cluster" not in info or info["cluster"].get("leader")), info

    await until(probe)


async def restore_without_snapshots_and_updates(servers: RestrictedServers) -> None:
    shop, replicas = await start(servers), len(servers.nodes)
    await shop.create("ORDERS", num_replicas=replicas, max_bytes=10**6)
    await shop.create("MAILS", num_replicas=replicas, retention="interest")
    await add_worker(shop, "ORDERS", "other")
    payloads, configs = {}, {}
    for stream in ("ORDERS", "MAILS"):
        await add_worker(shop, stream)
        payloads[stream] = await shop.publish(stream, 20)
        await consume(shop, stream, 5)
        configs[stream] = (await shop.api(f"STREAM.INFO.{stream}"))["config"]
    await servers.expect(0, f"backup account b {OWNER}")

    omissions = {"cli": ["its messages are only counted"], "reader": []}
    if replicas > 1:
        omissions["reader"].append("its followers are not compared")
    for user, texts in omissions.items():
        await servers.permit({"publish": PERMISSIONS[user]})
        replace = f"restore stream b/ORDERS --if-exists replace {OPS}"
        await servers.expect(15, replace, "lacks the permission")
        for stream in payloads:
            await shop.api(f"STREAM.DELETE.{stream}")
        restore, code = f"restore account b {OPS}", 11 if texts else 0
        if replicas > 1 and VERSION >= "2.15":
            # These users may not declare a stream, which aligns its creation times.
            await servers.expect(12, f"{restore} --dry-run", "different creation times")
            restore += " --allow unequal-replicas"
        await servers.expect(code, f"{restore} --dry-run", *texts)
        result = await servers.expect(code, restore, *texts)
        assert "not restored" not in result.stdout + result.stderr, result
        for stream, published in payloads.items():
            info = await shop.api(f"STREAM.INFO.{stream}")
            assert info["config"] == configs[stream], info
            await wait_for_worker(shop, stream)
            assert await consume(shop, stream, 15) == published[5:]


async def missing_streams_return_without_snapshots_and_updates(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        await restore_without_snapshots_and_updates(servers)


@slow
async def replicated_streams_return_without_snapshots_and_updates(path: Path) -> None:
    async with RestrictedServers(path, nodes=3) as servers:
        await restore_without_snapshots_and_updates(servers)


async def interest_stream_with_two_consumers_needs_updates(path: Path) -> None:
    """The server would remove what the first restored consumer has acknowledged."""
    async with RestrictedServers(path) as servers:
        shop = await start(servers)
        await shop.create("MAILS", retention="interest")
        for consumer in ("worker", "other"):
            await add_worker(shop, "MAILS", consumer)
        await servers.expect(0, f"backup stream MAILS b {OWNER}")
        await shop.api("STREAM.DELETE.MAILS")
        await servers.permit({"publish": PERMISSIONS["reader"]})
        await servers.expect(15, f"restore stream b {OPS}", "STREAM.UPDATE")
        assert await shop.streams() == []
