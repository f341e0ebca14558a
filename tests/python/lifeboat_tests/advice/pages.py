"""Follows emergency pages, with the commands that they show."""

import re
from pathlib import Path

from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    expect_messages,
    shop_servers,
    start,
    two_domains,
)
from lifeboat_tests.advice.shell import expect_accepted, pasted
from lifeboat_tests.paths import ROOT
from lifeboat_tests.support.fixtures import fill, read_all
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Result, Servers


def read_commands(page: str, heading: str = "") -> list[str]:
    """Returns the commands of a section, or those before the first. A `sh` block is one command."""
    sections = (ROOT / f"docs/{page}.md").read_text().split("\n## ")
    section = next(text for text in sections if text.startswith(heading))
    commands = []
    for language, block in re.findall(r"```(console|sh)\n(.*?)```", section, re.DOTALL):
        prompted = re.findall(r"^ *\$ ((?:[^'\n]|'[^']*')*)", block, re.MULTILINE)
        commands += prompted if language == "console" else [block]
    return commands


async def leaf_page_keeps_the_live_stream(path: Path, version: str) -> None:
    async def follow(command: str) -> Result:
        command = command.replace('"num_replicas":3', '"num_replicas":1')
        command = command.replace("orders.>", "ORDERS.>")
        command = command.replace("EAST_URL", domains.east.urls[0])
        result = await domains.east.run(pasted(command))
        if command.startswith("nats request"):
            expect_accepted(result)
        return result.expect(0)

    page = "emergency/leaf-nodes"
    [prepare] = read_commands(page, "Prepare")
    info, promote = read_commands(page, "Fail over")
    release, copy, mark, back_up, delete, mirror = read_commands(page, "Bring the lost")
    async with two_domains(path, version) as domains:
        west, east = await start(domains.west), await domains.connect_east()
        await east.create("ORDERS")
        await follow(prepare)
        mirrored = await east.publish("ORDERS", 5)
        await west.wait_for("ORDERS", mirrored)
        domains.east.stop()
        stranded = await (await domains.start_east_alone()).publish("ORDERS", 2)
        domains.east.stop()

        last = (await follow(info)).json["state"]["last_seq"]
        await follow(promote)
        newer = await west.publish("ORDERS", 3)

        await domains.start_east_alone()
        await follow(release)
        east = await domains.connect_east()
        await follow(copy.replace("1134", str(last + 1)))
        marker = (await follow(mark)).stdout.strip()
        for command in (promote, back_up, delete, mirror):
            await follow(command)
        expected = [*mirrored, *newer, *stranded, marker]
        assert await west.read("ORDERS") == expected
        await expect_messages(
            east, "ORDERS", expected + await west.publish("ORDERS", 1)
        )
        saved = await domains.east.expect(0, "cat orders-before-failback", *stranded)
        assert newer[0] not in saved.stdout


async def lost_node_is_removed_after_a_restart(path: Path, version: str) -> None:
    async def follow(command: str, code: int, *texts: str) -> Result:
        command = command.replace("--context system", "--context sys")
        return (await servers.run(pasted(command))).expect(code, *texts)

    async def expect_removal() -> None:
        assert peer not in (await follow(report, 0)).stdout

    by_name, script = read_commands("emergency/lost-node", "If its name will not")
    report, by_id = script.splitlines()
    async with shop_servers(path, version, nodes=3) as servers:
        await fill(servers, has_copies=False)
        servers.stop()
        for node in ("n1", "n2"):
            servers.start_node(node)
        peers = await until(lambda: follow(report, 0, "Server name unknown"))
        await until(lambda: follow(by_name.replace("NODE", "n3"), 1, "did not find"))
        [peer] = re.findall(r"Server name unknown.* (\w+)\n", peers.stdout)
        await until(lambda: follow(by_id.replace("PEER_ID", peer), 0))
        await until(expect_removal)


async def meta_group_is_rescued(path: Path, version: str) -> None:
    async def rescue() -> None:
        (await servers.run(pasted(command))).expect(0, "new_quorum")

    [command] = read_commands("emergency/failover", "Rescue the meta group")
    command = command.replace(":3}", ":2}").replace("--context system", "--context sys")
    async with shop_servers(path, version, nodes=4) as servers:
        await servers.start()
        servers.kill("n3", "n4")
        await until(rescue, 120)
        shop = await servers.login("shop")
        await shop.create("ORDERS", placement={"tags": ["n1"]})
        await expect_messages(shop, "ORDERS", await shop.publish("ORDERS", 1))


async def system_page_restores_jwts_and_streams(path: Path, version: str) -> None:
    async with Servers(
        path, has_operator=True, accounts=("shop", "billing"), version=version
    ) as servers:
        saved = await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system nightly {servers.logins()}")
        for lost, heading in {".": "", "jwt": "If only the JWTs"}.items():
            await servers.rebuild(wipe=lost)
            for command in read_commands("emergency/system", heading):
                (await servers.run(command)).expect(0)
            servers.stop()
            await servers.start(pushes=False)
            assert await read_all(servers) == saved


async def one_message_is_put_back(path: Path, version: str) -> None:
    page = "emergency/one-message"
    [republish] = read_commands(page, "Publish messages again")
    [restore] = read_commands(page, "Restore a consumer")
    async with shop_servers(path, version) as servers:
        shop = await start(servers)
        carts = await shop.client.jetstream().create_key_value(bucket="carts")
        for value in (b"empty", b"1 book", b"2 books"):
            await carts.put("alice", value)
        await shop.create("ORDERS")
        await add_worker(shop, "ORDERS")
        payloads = await shop.publish("ORDERS", 3)
        await consume(shop, "ORDERS", 1)
        await servers.expect(0, f"backup account nightly {SHOP}")
        await shop.api("STREAM.PURGE.KV_carts")
        await shop.api("CONSUMER.DELETE.ORDERS.worker")
        for command in (republish, restore):
            command = command.replace("/backups/", "").replace("prod", "shop")
            (await servers.run(command)).expect(0)
        assert (await carts.get("alice")).value == b"2 books"
        assert await consume(shop, "ORDERS", 2) == payloads[1:]


async def keys_and_objects_are_put_back(path: Path, version: str) -> None:
    page = "emergency/keys"
    keys = read_commands(page, "Restore keys")[0]
    [objects] = read_commands(page, "Restore objects")
    async with shop_servers(path, version) as servers:
        js = (await start(servers)).client.jetstream()
        shop = await js.create_key_value(bucket="shop")
        files = await js.create_object_store("files")
        await shop.put("carts.alice", b"2 books")
        await files.put("invoice.pdf", b"paid")
        await servers.expect(0, f"backup account nightly {SHOP}")
        await shop.delete("carts.alice")
        await files.delete("invoice.pdf")
        for command in (keys, objects):
            command = command.replace("/backups/", "").replace("prod", "shop")
            (await servers.run(command)).expect(0)
        assert (await shop.get("carts.alice")).value == b"2 books"
        assert (await files.get("invoice.pdf")).data == b"paid"
