"""Cases about defects and behaviours that differ between patches of nats-server."""

import json
from pathlib import Path

from nats.aio.msg import Msg

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import ACCOUNT, read_account
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.proxy import Proxy, Request
from lifeboat_tests.support.restricted import RestrictedServers
from lifeboat_tests.support.servers import Servers

LOGIN = f"--context {ACCOUNT}"


async def restore_names_the_streams_that_forget_message_ids(path: Path) -> None:
    async def is_duplicate(stream: str) -> bool:
        headers = {"Nats-Msg-Id": "order-1"}
        response = await client.client.request(f"{stream}.x", b"", 10, headers=headers)
        return "duplicate" in json.loads(response.data)

    async with Servers(path, accounts=(ACCOUNT,), version="2.15.1") as servers:
        await servers.start()
        client = await servers.login(ACCOUNT)
        storages = {"PLAIN": "file", "CACHE": "memory", "WITHOUT_IDS": "memory"}
        for name, storage in storages.items():
            await client.create(name, storage=storage, duplicate_window=3600 * 10**9)
        await client.request("WITHOUT_IDS.x")
        assert not await is_duplicate("PLAIN") and not await is_duplicate("CACHE")
        await servers.expect(0, f"backup account b {LOGIN}")
        await servers.rebuild()
        client = await servers.login(ACCOUNT)
        result = await servers.expect(0, f"restore account b --json {LOGIN}")
        streams = result.json["restored"].items()
        warned = [name for name, stream in streams if "message ID" in str(stream)]
        assert warned == ["CACHE"], result
        assert await is_duplicate("PLAIN") and not await is_duplicate("CACHE")


async def rejected_deliver_subject_costs_no_stream(path: Path) -> None:
    """The server only calls itself 2.15.3, which rejects the subject."""

    async def deliver_to(subject: str) -> None:
        config = {
            "durable_name": "c",
            "ack_policy": "explicit",
            "deliver_subject": subject,
        }
        body = {"stream_name": "JOBS", "config": config}
        await client.api("CONSUMER.CREATE.JOBS.c", body)

    async with Servers(path, accounts=(ACCOUNT,), version="2.15.1") as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await client.create("JOBS", retention="interest")
        await deliver_to("$JS.EVENT.jobs")
        jobs = await client.publish("JOBS", 3)
        await servers.expect(0, f"backup stream JOBS b {LOGIN}")
        await proxy.start(ACCOUNT)
        restore = "restore stream b --if-exists replace --context proxy"
        await servers.expect(0, restore)
        proxy.greeting = {"version": "2.15.3"}
        for options in ("--dry-run", ""):
            await servers.expect(
                12, f"{restore} {options}", "give it a deliver_subject"
            )
        assert "$JS.EVENT" not in str(await client.api("CONSUMER.INFO.JOBS.c"))
        inbox = await client.client.subscribe("worker")
        await deliver_to("worker")
        assert [(await inbox.next_msg(10)).data.decode() for _ in jobs] == jobs


async def stream_that_no_server_has_started_is_not_given_up(path: Path) -> None:
    """A cluster of 2.15.3 names a damaged stream, and otherwise denies that it exists."""

    async def respond(request: Msg) -> None:
        names = {"total": 1, "offset": 0, "limit": 1024, "streams": ["ORDERS"]}
        if request.reply:
            await request.respond(json.dumps(names).encode())

    async with RestrictedServers(path) as servers:
        servers.mappings = {"$JS.API.STREAM.NAMES": "names"}
        await servers.start()
        client = await servers.login(ACCOUNT)
        await client.client.subscribe("names", cb=respond)
        await client.create("ORDERS")
        await servers.expect(0, f"backup stream ORDERS b {LOGIN}")
        await client.api("STREAM.DELETE.ORDERS")
        advice = ("can be damaged", "lifeboat salvage")
        restore = f"restore stream b --if-exists replace {LOGIN}"
        await servers.expect(15, restore, *advice)
        await servers.expect(11, f"audit {LOGIN}", *advice)
        await servers.expect(12, f"backup account later {LOGIN}", "ORDERS")


@slow
async def three_nodes_load_a_new_account_before_its_restore(path: Path) -> None:
    """A server that loads it later can delete the files of its first stream."""

    async def list_loaded() -> list[bool]:
        loaded = []
        for node in servers.nodes:
            body = {"server_name": node}
            response = await system.request("$SYS.REQ.SERVER.PING.JSZ", body)
            loaded.append(response["data"]["accounts"] > 0)
        return loaded

    async def expect_all_routes() -> None:
        """Two nodes have four routes. The meta group can form before all are up."""
        for node in servers.nodes:
            body = {"server_name": node}
            response = await system.request("$SYS.REQ.SERVER.PING.ROUTEZ", body)
            assert len(response["data"]["routes"]) == 8, response

    async def look_before_first_request(_request: Request) -> Json | None:
        if not seen:
            seen.extend(await list_loaded())
        return None

    async with Servers(path, 3, has_operator=True, accounts=(ACCOUNT,)) as servers:
        await servers.start()
        client, proxy = await servers.login(ACCOUNT), Proxy(servers)
        await client.create("ORDERS")
        await client.publish("ORDERS", 3)
        saved = await read_account(client)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await proxy.start(ACCOUNT)
        proxy.rule = look_before_first_request
        for source in (f"account b/{ACCOUNT}", "system b --sys-context sys"):
            await servers.rebuild()
            system = await servers.login("sys")
            await until(expect_all_routes)
            jwt = servers.jwts[ACCOUNT].encode()
            await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt, 10)
            assert await list_loaded() == [False] * 3
            seen: list[bool] = []
            await servers.expect(0, f"restore {source} --context proxy")
            assert seen == [True] * 3, (source, seen)
            assert await read_account(await servers.login(ACCOUNT)) == saved
