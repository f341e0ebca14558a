"""Generates accounts that are close to their storage limits, and restores them.

Each account is restored on equal empty servers, and over itself. Then a proxy rejects
requests of a replacement. A plain client has to find every stream whole each time.
The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import argparse
import asyncio
import itertools
import json
import random
import sys
import tempfile
import traceback
from collections import Counter
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from lifeboat_tests.server import VERSION, find_server
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import (
    ACCOUNT,
    KIB,
    MIB,
    LimitedServers,
    Limits,
    Stream,
    edit,
    publish_random,
    read_account,
)
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.proxy import BAD_REQUEST, NO_STORAGE, Proxy, Request
from lifeboat_tests.support.servers import Result

MESSAGE_BYTES = 24 * KIB
# The messages of an account take at most this share of its room.
FILLING = 0.95
REFUSED = (12, 15)
LACKS_LIMIT = "it lacks its size limit"
HAS_MESSAGE_ARCHIVES = int(VERSION.split(".")[1]) >= 15
Account = dict[str, Stream]


@dataclass(frozen=True)
class StreamPlan:
    name: str
    max_bytes: int
    published_bytes: int
    # A bucket replaces its values, so its files have deleted messages.
    keys: int | None
    consumers: int


def draw_limits(rng: random.Random) -> Limits:
    nodes = rng.choice([1, 1, 1, 1, 1, 1, 1, 3])
    replicas = rng.choice([1, nodes])
    limits = Limits(rng.randrange(2 * MIB, 3 * MIB), nodes=nodes, replicas=replicas)
    if replicas < nodes:
        return limits
    owner = rng.choice([limits, replace(limits, owner="account")])
    owner = rng.choice([owner, owner, replace(limits, owner="tier")])
    return replace(owner, requires_max_bytes=rng.random() < 0.2)


def draw_streams(rng: random.Random, limits: Limits) -> list[StreamPlan]:
    """The reservations of a server often add up to exactly its room."""
    plans: list[StreamPlan] = []
    for _server in range(limits.nodes // limits.replicas):
        total = rng.choice([limits.room, int(limits.room * rng.uniform(0.8, 1))])
        weights = [rng.randint(1, 5) for _ in range(rng.randint(1, 3))]
        shares = [total * weight // sum(weights) for weight in weights]
        shares[0] += total - sum(shares)
        if not limits.requires_max_bytes and limits.nodes == limits.replicas:
            shares += [-1] * rng.choice([0, 0, 1])
        for share in shares:
            size = share if share > 0 else limits.room // 2
            keys = rng.choice([None, None, 3, size // MESSAGE_BYTES])
            published = int(size * rng.choice([0.05, 0.6, 0.9, 1.3]))
            name = f"{'KV_' if keys else ''}{rng.choice('ABCDEF')}{len(plans)}"
            plans.append(StreamPlan(name, share, published, keys, rng.randrange(3)))
    # No stream can be created once all room is reserved.
    return sorted(plans, key=lambda plan: (plan.max_bytes > 0, -plan.max_bytes))


@dataclass
class Case:
    rng: random.Random
    servers: LimitedServers
    client: Plain
    counts: Counter[str]
    edits: itertools.count[int] = field(default_factory=itertools.count)

    async def create(self, plan: StreamPlan) -> bool:
        limits = self.servers.limits
        config: Json = {"name": plan.name, "subjects": [f"{plan.name}.>"]}
        config |= {"max_bytes": plan.max_bytes, "num_replicas": limits.replicas}
        if plan.keys:
            config |= {"max_msgs_per_subject": 1, "discard": "new"}
        if limits.replicas == limits.nodes:
            return bool(await self.client.api(f"STREAM.CREATE.{plan.name}", config))
        # The meta leader learns of reservations late, and may find no server at all.
        await asyncio.sleep(1.5)
        subject = f"$JS.API.STREAM.CREATE.{plan.name}"
        return "error" not in await self.client.request(subject, config)

    async def fill(self, plans: list[StreamPlan]) -> None:
        limits = self.servers.limits
        plans = [plan for plan in plans if await self.create(plan)]
        self.rng.shuffle(plans)
        free = int(limits.room * FILLING) * limits.nodes // limits.replicas
        for plan in plans:
            for number in range(plan.consumers):
                await self.client.add_consumer(plan.name, f"worker{number}")
            size = min(plan.published_bytes, free)
            if limits.replicas < limits.nodes:
                size = min(size, int(plan.max_bytes * FILLING))
            for number in range(size // MESSAGE_BYTES):
                subject = f"{plan.name}.{number % (plan.keys or 1)}"
                await publish_random(self.client, subject, MESSAGE_BYTES)
            state = (await self.client.api(f"STREAM.INFO.{plan.name}"))["state"]
            free -= state["bytes"]
            if plan.consumers and state["messages"]:
                await until(partial(self.consume_one, plan.name))

    async def consume_one(self, stream: str) -> None:
        client = self.client.client
        inbox = await client.subscribe(client.new_inbox(), max_msgs=1)
        subject = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.worker0"
        await client.publish(subject, b"1", inbox.subject)
        await (await inbox.next_msg(5)).ack_sync(10)

    async def lifeboat(self, arguments: str, context: str = ACCOUNT) -> Result:
        return await self.servers.run(f"lifeboat {arguments} --context {context}")

    async def restore(self, options: str) -> Result:
        """A dry run that passes means that the restore passes, unless it says otherwise."""
        planned = await self.lifeboat(f"restore account backup {options} --dry-run")
        restored = await self.lifeboat(f"restore account backup {options} --json")
        assert planned.code in (0, *REFUSED), planned
        if LACKS_LIMIT in restored.stderr:
            assert "it is unknown whether" in planned.stdout, (planned, restored)
            self.counts["restores without a limit, as announced"] += 1
            return restored.expect(12)
        assert restored.code == planned.code, (planned, restored)
        return restored

    async def restore_on_empty_servers(self, saved: Account) -> bool:
        """Returns whether the account is there again."""
        self.client = await self.servers.replace_by_empty_servers()
        restored = await self.restore("--all-or-nothing")
        found = await read_account(self.client)
        # These servers need twice the room, and there is no form that needs less.
        needs_double = (
            self.servers.limits.requires_max_bytes and not HAS_MESSAGE_ARCHIVES
        )
        if restored.code and needs_double:
            assert not found, found
            self.counts["refused on empty servers"] += 1
            return False
        restored.expect(0)
        assert found == saved, (found, saved)
        self.counts["restored on empty servers"] += 1
        return True

    async def change_streams(self) -> Account:
        """Makes each stream differ from its backup."""
        for name, stream in (await read_account(self.client)).items():
            await edit(self.client, name, description=f"edit {next(self.edits)}")
            if len(stream.messages) > 3:
                body = {"seq": sorted(stream.messages)[-2], "no_erase": True}
                await self.client.api(f"STREAM.MSG.DELETE.{name}", body)
        return await read_account(self.client)

    async def replace_account(self, saved: Account) -> list[str]:
        """Returns the streams that were replaced. The others were refused."""
        old = await self.change_streams()
        restored = await self.restore("--if-exists replace")
        replaced = list(restored.json.get("restored", {})) if restored.stdout else []
        expected = old | {name: saved[name] for name in replaced}
        for name in replaced:
            if LACKS_LIMIT in str(restored.json["restored"][name]["missing"]):
                unlimited = saved[name].config | {"max_bytes": -1}
                expected[name] = replace(saved[name], config=unlimited)
        found = await read_account(self.client)
        assert found == expected, (restored, found, expected)
        self.counts["streams replaced"] += len(replaced)
        self.counts["replacements refused"] += len(saved) - len(replaced)
        return replaced

    async def reject_requests(self, name: str, saved: Stream, rejections: int) -> None:
        proxy, seen = Proxy(self.servers), Counter[str]()
        await proxy.start(ACCOUNT)
        rejected: tuple[str, int] | None = None

        async def reject_one(request: Request) -> Json | None:
            # The last token is random in the subjects of chunks and of probes.
            kind = ".".join(request.subject.split(".")[:4])
            seen[kind] += 1
            is_chosen = rejected == (kind, seen[kind])
            return self.rng.choice([NO_STORAGE, BAD_REQUEST]) if is_chosen else None

        proxy.rule = reject_one
        command = f"restore stream backup/{name} --if-exists replace"
        (await self.lifeboat(command, "proxy")).expect(0)
        # Chunks and reads of messages are alike, so the first two and the last do.
        requests = [
            (kind, number)
            for kind, count in seen.items()
            for number in range(1, count + 1)
            if number <= 2 or number == count or not kind.endswith((".MSG", name))
        ]
        for rejected in self.rng.sample(requests, min(rejections, len(requests))):
            old = await self.change_streams()
            seen.clear()
            result = await self.lifeboat(command, "proxy")
            found = await read_account(self.client)
            new = old | {name: saved}
            if LACKS_LIMIT in result.stderr:
                assert result.code != 0, (rejected, result)
                limits = {key: saved.config[key] for key in ("max_bytes", "discard")}
                await edit(self.client, name, **limits)
                found = await read_account(self.client)
            allowed = [new] if result.code == 0 else [old, new]
            assert found in allowed, (rejected, result, found, old)
            self.counts["requests rejected"] += 1


async def run_case(name: str, directory: Path, rejections: int) -> Counter[str]:
    rng, counts = random.Random(name), Counter[str]()
    limits = draw_limits(rng)
    plans = draw_streams(rng, limits)
    if rng.random() < 0.3:
        limits = replace(limits, max_streams=len(plans))
    try:
        async with LimitedServers(directory, limits) as servers:
            await servers.start()
            case = Case(rng, servers, await servers.login(ACCOUNT), counts)
            await case.fill(plans)
            saved = await read_account(case.client)
            (await case.lifeboat("backup account backup")).expect(0)
            if await case.restore_on_empty_servers(saved):
                replaced = await case.replace_account(saved)
                if replaced and rejections and limits.nodes == 1:
                    stream = rng.choice(replaced)
                    await case.reject_requests(stream, saved[stream], rejections)
    except Exception:  # noqa: BLE001
        print(f"case {name}: {limits}\n{plans}\n{traceback.format_exc()}", flush=True)
        counts["failed"] += 1
    return counts


async def run_cases(arguments: argparse.Namespace) -> Counter[str]:
    jobs = asyncio.Semaphore(arguments.jobs)

    async def run(number: int) -> Counter[str]:
        name = f"{arguments.seed}-{number}"
        async with jobs:
            with tempfile.TemporaryDirectory() as scratch:
                return await run_case(name, Path(scratch), arguments.rejections)

    numbers = arguments.only or range(1, arguments.cases + 1)
    return sum(await asyncio.gather(*map(run, numbers)), Counter[str]())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cases", type=int, default=20)
    parser.add_argument("--jobs", type=int, default=4)
    parser.add_argument("--only", type=int, nargs="+", help="the cases to replay")
    parser.add_argument("--rejections", type=int, default=3, help="for each case")
    arguments = parser.parse_args()
    # Otherwise each job would download the server.
    find_server()
    counts = asyncio.run(run_cases(arguments))
    print(json.dumps(counts, sort_keys=True))
    # A program that refuses every replacement would violate no other property.
    return int(counts["failed"] > 0 or counts["streams replaced"] == 0)


if __name__ == "__main__":
    sys.exit(main())
