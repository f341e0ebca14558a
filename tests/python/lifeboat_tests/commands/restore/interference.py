"""Another client changes a stream at a known moment of its backup or its restore."""

from pathlib import Path

from lifeboat_tests.support.limited import ACCOUNT, edit, publish_random, read_account
from lifeboat_tests.support.proxy import Proxy, Request
from lifeboat_tests.support.servers import Servers

LOGIN = f"--context {ACCOUNT}"


async def point_has_the_limits_that_were_set_during_its_round(path: Path) -> None:
    async def edit_after_first_read(request: Request) -> None:
        name = request.subject.removeprefix("$JS.API.CONSUMER.LIST.")
        if history := edits.pop(name, None):
            await edit(client, name, max_msgs_per_subject=history)
            await client.publish(name, 5 if history > 5 else 0)

    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await proxy.start(ACCOUNT)
        backup = "backup account --repo r --context proxy --json"
        for name in ("LESS", "MORE"):
            await client.create(name, max_msgs_per_subject=5)
            await client.publish(name, 5)
        await servers.expect(0, backup)
        for name in ("LESS", "MORE"):
            await publish_random(client, f"{name}.other", 10)
        edits, proxy.rule = {"LESS": 3, "MORE": 10}, edit_after_first_read
        incidents = (await servers.expect(10, backup)).json["incidents"]
        assert [row["stream"] for row in incidents] == ["LESS"], incidents
        assert not edits
        saved = await read_account(client)
        await servers.rebuild()
        await servers.expect(0, f"restore account --repo r --at latest {LOGIN}")
        assert await read_account(await servers.login(ACCOUNT)) == saved


async def restore_fails_if_a_message_vanishes_before_the_comparison(path: Path) -> None:
    async def delete_before_snapshot(request: Request) -> None:
        if request.subject == "$JS.API.STREAM.SNAPSHOT.ORDERS":
            await client.api("STREAM.MSG.DELETE.ORDERS", {"seq": 3})

    async with Servers(path, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await client.create("ORDERS")
        await client.publish("ORDERS", 5)
        await servers.expect(0, f"backup stream ORDERS b {LOGIN}")
        await client.api("STREAM.DELETE.ORDERS")
        await proxy.start(ACCOUNT)
        proxy.rule = delete_before_snapshot
        command = "restore stream b --context proxy"
        await servers.expect(10, command, "message 3 is missing")
        assert await client.streams() == []
