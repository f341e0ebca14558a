"""Compares a test that uses the client with a plain script that does the same.

Both start four servers, publish 200 messages to a stream with three replicas, kill and
wipe a follower, remove it, and wait for its replacement. Only the drill checks them.
"""

import argparse
import asyncio
import json
import os
import shutil
import statistics
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any

import lifeboat_nats
import nats
from nats.aio.client import Client

from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.server import Server, reserve_port

NODES = 4
MESSAGES = 200
ORDERS = {"name": "ORDERS", "subjects": ["orders.>"]}
ACCOUNTS = {
    "APP": {"jetstream": "enabled", "users": [{"user": "app", "password": "app"}]},
    "SYS": {"users": [{"user": "sys", "password": "sys"}]},
}
Json = dict[str, Any]


async def publish(client: Client) -> None:
    for _ in range(MESSAGES):
        await client.jetstream().publish("orders.new", b"paid")


async def with_drill() -> None:
    orders = {**ORDERS, "replicas": 3}
    async with lifeboat_nats.drill(nodes=NODES, streams=[orders]) as drill:
        async with await nats.connect(drill.url) as client:
            await publish(client)
        await drill.peer_remove(await drill.kill("follower of ORDERS", wipe=True))
        await drill.wait_replicas("ORDERS")


async def request_until(
    client: Client, call: str, body: Json, is_done: Callable[[Json], bool]
) -> Json:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(nats.errors.Error):
            reply = await client.request(call, json.dumps(body).encode(), 0.1)
            response: Json = json.loads(reply.data)
            if "error" not in response and is_done(response):
                return response
        await asyncio.sleep(0.01)
    raise TimeoutError(call)


def start_servers(stack: AsyncExitStack, directory: Path) -> dict[str, Server]:
    ports = {f"n{number + 1}": reserve_port(stack) for number in range(NODES)}
    routes = [f"nats://127.0.0.1:{port}" for port in ports.values()]
    servers = {name: Server(stack, directory, name) for name in ports}
    for name, server in servers.items():
        listen = f"127.0.0.1:{ports[name]}"
        server.configure(
            {
                "server_name": name,
                "jetstream": {"store_dir": str(directory / name)},
                "cluster": {"name": "plain", "listen": listen, "routes": routes},
                "accounts": ACCOUNTS,
                "system_account": "SYS",
            }
        )
        server.start()
        # Of two servers that start together, both can wait a second to dial again.
        server.wait_until_ready()
    return servers


async def with_plain_script() -> None:
    async with AsyncExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        servers = start_servers(stack, directory)

        async def connect(node: str, user: str) -> Client:
            client = await nats.connect(servers[node].url, user=user, password=user)
            return await stack.enter_async_context(client)

        client = await connect("n1", "app")
        orders = {**ORDERS, "num_replicas": 3}
        created = await request_until(
            client, "$JS.API.STREAM.CREATE.ORDERS", orders, lambda _: True
        )
        await publish(client)
        await client.close()
        leader = created["cluster"]["leader"]
        system = await connect(leader, "sys")
        # As in the drill, the victim does not lead the meta group.
        view = await request_until(system, "$SYS.REQ.SERVER.PING.JSZ", {}, bool)
        followers = {replica["name"] for replica in created["cluster"]["replicas"]}
        victim = min(followers - {view["data"]["meta_cluster"].get("leader")})
        servers[victim].kill()
        shutil.rmtree(directory / victim)
        await system.request(
            "$JS.API.SERVER.REMOVE", b'{"peer":"%b"}' % victim.encode(), 30
        )
        # The flag `current` of the stream would follow more than a second later.
        [spare] = servers.keys() - followers - {leader}
        await request_until(
            system,
            "$SYS.REQ.SERVER.PING.JSZ",
            {"server_name": spare},
            lambda view: bool(view["data"]["messages"] == MESSAGES),
        )


async def seconds_of(test: Callable[[], Awaitable[None]]) -> float:
    began = time.monotonic()
    await test()
    return time.monotonic() - began


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=11)
    rounds = parser.parse_args().rounds
    os.environ["LIFEBOAT"] = find_lifeboat()
    plain, drilled = [], []
    for _ in range(rounds):
        plain.append(await seconds_of(with_plain_script))
        drilled.append(await seconds_of(with_drill))
    for name, times in (("plain script", plain), ("drill", drilled)):
        median = statistics.median(times)
        print(f"{name}: {median:.2f} s ({min(times):.2f} to {max(times):.2f})")
    print(f"ratio: {statistics.median(drilled) / statistics.median(plain):.2f}")


if __name__ == "__main__":
    asyncio.run(main())
