"""Records the requests of a replacement, and then breaks each kind of them in turn.

A fault begins at one request of its kind, and lasts until the command has ended.
The old or the new stream must then be in service. If the fault began after the
deletion of the old stream, the printed command may be needed first.

There is one exception. If updates stop working while the old stream is saved, nothing
can return its subjects. It must keep its messages, and a repetition must succeed.
"""

import argparse
import asyncio
import json
import re
import sys
import tempfile
import traceback
from collections import Counter
from dataclasses import dataclass
from enum import Enum
from pathlib import Path

from lifeboat_tests.server import find_server
from lifeboat_tests.support.limited import ACCOUNT, Stream, read_account
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.proxy import BAD_REQUEST, Proxy, Request, rejection
from lifeboat_tests.support.restricted import RestrictedServers

DELETION = "$JS.API.STREAM.DELETE.ORDERS"
UPDATE = "$JS.API.STREAM.UPDATE.ORDERS"
REPLACE = "lifeboat restore stream backup --if-exists replace --context proxy"
# The random parts of subjects, and the wildcards for them.
RANDOM_PARTS = (
    (r"lifeboat-placement-\w+", "*"),
    (r"^(\$JS\.SNAPSHOT\.\w+\.[^.]+)\..*", r"\1.>"),
    (r"^_INBOX\..*", "_INBOX.>"),
)


class Effect(Enum):
    DENIED = "denied"
    DROPPED = "dropped"
    UNANSWERED = "unanswered"
    REJECTED = "rejected"


@dataclass(frozen=True)
class Onset:
    """A request, by its number among those of its kind before or after the deletion."""

    kind: str
    number: int
    follows_deletion: bool


@dataclass(frozen=True)
class Fault:
    effect: Effect
    onset: Onset

    def __str__(self) -> str:
        stage = "after" if self.onset.follows_deletion else "before"
        return f"{self.effect.value} {self.onset.kind} {stage} {self.onset.number}"


def kind_of(subject: str) -> str:
    for pattern, wildcard in RANDOM_PARTS:
        subject = re.sub(pattern, wildcard, subject)
    return subject


def matches(kind: str, subject: str) -> bool:
    pattern = re.escape(kind).replace(r"\*", "[^.]+").replace(">", ".+")
    return re.fullmatch(pattern, subject) is not None


class FaultyProxy(Proxy):
    servers: RestrictedServers

    def __init__(self, servers: RestrictedServers, fault: Fault | None) -> None:
        super().__init__(servers)
        self.fault = fault
        self.has_begun = self.is_deleted = False
        self.requests: list[Onset] = []
        self.counts = Counter[tuple[str, bool]]()

    def record(self, request: Request) -> Onset:
        kind = kind_of(request.subject)
        self.counts[kind, self.is_deleted] += 1
        onset = Onset(kind, self.counts[kind, self.is_deleted], self.is_deleted)
        self.requests.append(onset)
        self.is_deleted |= request.subject == DELETION and request.payload == b"{}"
        return onset

    async def pass_on(self, request: Request, frame: bytes) -> bytes:
        onset, fault = self.record(request), self.fault
        if fault and onset == fault.onset:
            self.has_begun = True
            if fault.effect is Effect.DENIED:
                await self.servers.permit({"publish": {"deny": onset.kind}})
        if not (
            fault and self.has_begun and matches(fault.onset.kind, request.subject)
        ):
            return frame
        if fault.effect is Effect.DROPPED:
            return b""
        if fault.effect is Effect.UNANSWERED and request.reply:
            return frame.replace(request.reply.encode(), b"nowhere", 1)
        if fault.effect is Effect.REJECTED and request.reply:
            return rejection(request, BAD_REQUEST)
        return frame

    async def end_fault(self) -> None:
        self.fault = None
        await self.servers.permit({})


def list_faults(requests: list[Onset]) -> list[Fault]:
    """Faults begin at the first and last request before the deletion, and the next."""
    last = {onset.kind: onset for onset in requests if not onset.follows_deletion}
    return [
        Fault(effect, onset)
        for onset in requests
        if onset.number == 1 or onset == last.get(onset.kind)
        for effect in Effect
    ]


async def read_orders(client: Plain) -> Stream | None:
    return (await read_account(client)).get("ORDERS")


async def replace(proxy: FaultyProxy, retention: str) -> str:
    """Replaces a stream through the proxy, checks the result, and names it."""
    servers, fault = proxy.servers, proxy.fault
    await servers.start()
    client = await servers.login(ACCOUNT)
    await client.create("ORDERS", num_replicas=len(servers.nodes), retention=retention)
    await client.add_consumer("ORDERS", "worker")
    await client.publish("ORDERS", 3)
    new = await read_orders(client)
    await servers.expect(0, f"backup stream ORDERS backup --context {ACCOUNT}")
    await client.publish("ORDERS", 2)
    old = await read_orders(client)
    await proxy.start("ops")

    result = await servers.run(REPLACE)
    await proxy.end_fault()
    found = await read_orders(client)
    assert fault or result.code == 0, result
    assert result.code != 0 or found == new, (result, found)
    outcome = "new stream" if found == new else "old stream"
    if found not in (old, new) and not proxy.is_deleted:
        assert fault and fault.onset.kind == UPDATE and fault.onset.number > 1, result
        assert found and old and found.messages == old.messages, (result, found)
        result.expect(15, "repeat this command")
        (await servers.run(REPLACE)).expect(0)
        assert await read_orders(client) == new, result
        outcome = "new stream after a repetition"
    elif found not in (old, new):
        assert fault and fault.onset.follows_deletion, (result, found)
        error = result.stderr[result.stderr.rindex("error: ") :]
        commands = re.findall(r"`(lifeboat restore [^`]+)`", error)
        assert commands, result
        (await servers.run(commands[-1])).expect(0)
        assert await read_orders(client) == old, result
        outcome = "old stream after the printed command"
    stored = await client.request("ORDERS.x")
    assert stored["stream"] == "ORDERS" and "error" not in stored, (result, stored)
    return outcome if proxy.has_begun else "fault not reached"


async def run_faults(arguments: argparse.Namespace, scratch: Path) -> Counter[str]:
    async def run(number: int, fault: Fault) -> str:
        try:
            async with (
                jobs,
                RestrictedServers(scratch / str(number), arguments.nodes) as servers,
            ):
                # Most cases only wait, but their starts together would overload the machine.
                async with starts:
                    await asyncio.sleep(0.4 * arguments.nodes)
                return await replace(FaultyProxy(servers, fault), arguments.retention)
        except Exception:  # noqa: BLE001
            print(f"FAILED {fault}\n{traceback.format_exc()}", flush=True)
            return "failed"

    jobs, starts = asyncio.Semaphore(arguments.jobs), asyncio.Lock()
    async with RestrictedServers(scratch / "recording", arguments.nodes) as servers:
        recorder = FaultyProxy(servers, None)
        await replace(recorder, arguments.retention)
    # The late faults take longest.
    faults = reversed(list_faults(recorder.requests))
    selected = [fault for fault in faults if re.search(arguments.only, str(fault))]
    runs = [run(number, fault) for number, fault in enumerate(selected)]
    return Counter(await asyncio.gather(*runs))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--retention", default="limits")
    parser.add_argument("--jobs", type=int, default=64)
    parser.add_argument(
        "--only", default="", help="a regular expression for the faults"
    )
    arguments = parser.parse_args()
    # Otherwise each job would download the server.
    find_server()
    with tempfile.TemporaryDirectory() as scratch:
        counts = asyncio.run(run_faults(arguments, Path(scratch)))
    print(json.dumps(counts, sort_keys=True))
    return int(counts["failed"] > 0 or counts["old stream"] == 0)


if __name__ == "__main__":
    sys.exit(main())
