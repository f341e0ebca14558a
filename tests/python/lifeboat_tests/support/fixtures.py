"""Streams and clients that several cases need."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers, upstream

Content = dict[tuple[str, str], list[str]]
# Each copy, with the stream whose messages reach it. No order of whole accounts fits
# them, because shop and billing copy from each other.
COPIES = {
    ("billing", "SALES"): ("shop", "ORDERS"),
    ("shop", "INVOICES"): ("billing", "ORDERS"),
    ("stats", "ALL"): ("shop", "ORDERS"),
}


async def log_in(servers: Servers) -> dict[str, Plain]:
    return {name: await servers.login(name) for name in servers.accounts}


async def fill(servers: Servers, has_copies: bool = True) -> Content:
    """Starts the servers. Each account gets a stream with the same name."""
    await servers.start()
    clients, replicas = await log_in(servers), min(len(servers.nodes), 3)
    for client in clients.values():
        await client.create("ORDERS", num_replicas=replicas)
        await client.add_consumer("ORDERS", "worker")
        await client.publish("ORDERS", 20)
    if has_copies:
        shop, billing, stats = clients.values()
        await billing.create("SALES", mirror=upstream("billing", "shop", "ORDERS"))
        await shop.create("INVOICES", mirror=upstream("shop", "billing", "ORDERS"))
        await stats.create("ALL", sources=[upstream("stats", "billing", "SALES")])
        await check_copies_follow(servers)
    return await read_all(servers)


async def read_all(servers: Servers) -> Content:
    return {
        (name, stream): await client.read(stream)
        for name, client in (await log_in(servers)).items()
        for stream in await client.streams()
    }


async def check_copies_follow(servers: Servers) -> None:
    """After new messages, each copy has all messages of its upstream, each once."""
    clients = await log_in(servers)
    for client in clients.values():
        await client.publish("ORDERS", 10)
    for (account, copy), (owner, stream) in COPIES.items():
        expected = await clients[owner].read(stream)
        await clients[account].wait_for(copy, expected)
        assert await clients[account].read(copy) == expected, (account, copy)


@contextlib.asynccontextmanager
async def busy(servers: Servers) -> AsyncIterator[Content]:
    """Publishes in all accounts. Yields what was acknowledged so far."""
    clients = await log_in(servers)
    acknowledged = {(n, "ORDERS"): await c.read("ORDERS") for n, c in clients.items()}
    stop = asyncio.Event()

    async def publish(client: Plain) -> None:
        while not stop.is_set():
            acknowledged[client.name, "ORDERS"] += await client.publish("ORDERS", 1)
            await asyncio.sleep(0.004)

    publishers = asyncio.gather(*map(publish, clients.values()))
    try:
        yield acknowledged
    finally:
        stop.set()
        await publishers


def repair_steps(steps: list[Json]) -> list[Json]:
    """Returns the steps for a user who wants the lost messages back."""
    for index, step in enumerate(steps):
        if step["action"] == "decide" and "are missing" in step["text"]:
            return [*steps[: index + 1], *step["answers"][0]["steps"]]
    return steps


async def follow_triage(
    servers: Servers, options: str, codes: tuple[int, ...] = (0,)
) -> list[str]:
    """Runs the commands of the plan, and returns its actions."""
    triage = await servers.run(f"lifeboat triage --sys-context sys --json {options}")
    steps = repair_steps(triage.expect(10).json["steps"])
    for step in steps:
        result = await servers.run(step["command"] or "true")
        # The evidence of a decision can be an audit.
        expected = (0, 10, 11) if step["action"] == "decide" else codes
        assert result.code in expected, result
    return [step["action"] for step in steps]
