"""Follows the remedies for a stream that a server of a cluster does not start."""

import asyncio
import shutil
from pathlib import Path

from lifeboat_tests.advice.fixtures import SHOP, shop_servers, start
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

STREAM = "jetstream/shop/streams/ORDERS"
TRIAGE = "triage --sys-context sys --time-limit 1m --json --allow no-backups"


async def break_store(servers: Servers) -> None:
    """Leaves n3 as 2.15.3 is left by a damaged block: with an error, and with the files.

    A stray key causes the same error on 2.15.1, but that server deletes the files.
    It can then create the stream anew while it catches up with the meta leader, in
    which case the damage is repeated.
    """
    node, files = servers.processes["n3"], servers.directory / "n3" / STREAM

    async def read_errors(system: Plain) -> str:
        body = {"server_name": "n3", "details": True}
        health = await system.request("$SYS.REQ.SERVER.PING.HEALTHZ", body)
        errors = health["data"].get("errors", [])
        assert all(error["type"] == "STREAM" for error in errors), errors
        return str(errors)

    async def damage() -> None:
        await asyncio.to_thread(node.stop)
        shutil.copytree(kept, files, dirs_exist_ok=True)
        (files / "meta.key").write_bytes(bytes(72))
        servers.start_node("n3")
        await asyncio.to_thread(node.wait_until_ready)
        system = await servers.login("sys")
        errors = await until(lambda: read_errors(system))
        assert "error creating store" in errors and not files.exists(), errors

    await asyncio.to_thread(node.stop)
    kept = shutil.copytree(files, servers.directory / "kept")
    await until(damage, 120)
    shutil.copytree(kept, files)


async def damaged_replica_is_moved_aside(path: Path, version: str) -> None:
    async with shop_servers(path, version, nodes=3) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", num_replicas=3)
        payloads = await shop.publish("ORDERS", 5)
        await until(lambda: servers.expect(0, TRIAGE))
        await break_store(servers)
        advice = "move the files of ORDERS aside"
        plan = await until(lambda: servers.expect(11, TRIAGE, advice))
        assert "restart-node" not in plan.stdout, plan
        stop, move, *_ = plan.json["steps"][0]["answers"][0]["steps"]
        await asyncio.to_thread(servers.processes[stop["node"]].stop)
        (await servers.run(move["command"])).expect(0)
        assert not (path / "n3" / STREAM).exists()
        servers.start_node("n3")
        await until(lambda: servers.expect(0, TRIAGE))
        assert await (await servers.login("shop")).read("ORDERS") == payloads


async def only_replica_is_salvaged_before_its_deletion(
    path: Path, version: str
) -> None:
    async with shop_servers(path, version, nodes=3) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", placement={"tags": ["n3"]})
        payloads = await shop.publish("ORDERS", 5)
        await servers.expect(0, f"backup account b {SHOP}")
        payloads += await shop.publish("ORDERS", 5)
        await break_store(servers)
        advice = "Only when the salvage has the messages, delete the stream"
        plan = await until(
            lambda: servers.expect(11, f"{TRIAGE} {SHOP} --backups b", advice)
        )
        assert "--lost" not in plan.stdout and "--if-exists" not in plan.stdout, plan
        shutil.copytree(path / "n3", path / "copy")
        await servers.expect(
            0, "salvage copy b --include ORDERS --out saved", "10 messages"
        )
        shop = await servers.login("shop")
        await shop.api("STREAM.DELETE.ORDERS")
        await servers.expect(0, f"restore account saved/shop {SHOP}")
        assert await shop.read("ORDERS") == payloads
