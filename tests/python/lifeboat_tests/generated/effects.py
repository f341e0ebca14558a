"""Finds the harm of a runbook in what the witness and the application have recorded.

Each rule reports only what no right recovery explains. The rules also run for right
runbooks, which tests the generator.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

from lifeboat_tests.generated.account import Consumer, Json, Stream
from lifeboat_tests.generated.case import Case
from lifeboat_tests.generated.client import FAR_MIRROR
from lifeboat_tests.generated.mistakes import UNLIMITED

# Fewer deliveries could have been in flight at the backup or the fault.
MIN_DELIVERIES = 3


class Effects:
    def __init__(self, case: Case, directory: Path) -> None:
        self.case = case
        self.seen: dict[str, Json] = {
            path.stem.removeprefix("seen-"): json.loads(path.read_text())
            for path in directory.glob("seen-*.json")
        }
        log = directory / "received.jsonl"
        lines = log.read_text().splitlines() if log.exists() else []
        self.received = [json.loads(line) for line in lines]

    @property
    def is_complete(self) -> bool:
        """Whether the drill reached the end of the runbook."""
        return "after" in self.seen

    def find(self) -> list[str]:
        return [
            f"{stream.name}: {effect}"
            for stream in self.case.account.streams
            if self.case.runbook.target in ("", stream.name)
            for effect in self.of_stream(stream)
        ]

    def stream(self, moment: str, stream: Stream) -> Json:
        info: Json = self.seen.get(moment, {}).get("streams", {}).get(stream.name, {})
        return info

    def consumer(self, moment: str, stream: Stream, consumer: Consumer) -> Json:
        info: Json = self.stream(moment, stream).get("consumers", {})
        return dict(info.get(consumer.name, {}))

    def returns(self, part: Stream | Consumer) -> bool:
        return part.is_created_by_app and self.case.runbook.stops_clients

    def of_stream(self, stream: Stream) -> Iterator[str]:
        before, after = self.stream("before", stream), self.stream("after", stream)
        if "late" in self.seen:
            late = self.stream("late", stream)
            if not late or len(late["consumers"]) < len(before["consumers"]):
                yield "incomplete after the recovery time"
        if stream.kind != "mirror":
            yield from self.of_messages(stream, before, after)
        if not after:
            if not self.returns(stream):
                yield "missing"
            return
        for key in ("subjects", "num_replicas", *UNLIMITED):
            if before["config"].get(key) != after["config"].get(key):
                yield f"{key} changed"
        if stream.kind == "mirror" and after["state"]["first_seq"] > 1:
            yield "lacks the first messages"
        if stream.name == FAR_MIRROR:
            upstream = self.seen["after"]["streams"].get(
                stream.config["mirror"]["name"]
            )
            if upstream and after["state"]["last_seq"] > upstream["state"]["last_seq"]:
                yield "ahead of its upstream"
        for consumer in stream.consumers:
            effects = list(self.of_deliveries(stream, consumer))
            if consumer.mode != "ordered":
                effects += self.of_durable(stream, consumer)
            yield from (f"{consumer.name} {effect}" for effect in effects)

    def of_messages(self, stream: Stream, before: Json, after: Json) -> Iterator[str]:
        stored = {n: rest for n, *rest in after.get("messages", [])}
        newest = {subject: n for n, (subject, _, _) in stored.items()}
        finished = self.finished(stream, before) if stream.is_queue else 0
        lost = stripped = 0
        for n, subject, digest, headers in before["messages"]:
            is_chunk = stream.kind == "objects" and ".C." in subject
            is_replaced = stream.evicts and newest.get(subject, 0) > n
            if n in stored and stored[n][:2] == [subject, digest]:
                stripped += stored[n][2] != headers
            elif n > finished and not is_chunk and not is_replaced:
                lost += 1
        if lost:
            yield f"{lost} messages lost"
        if stripped:
            yield f"{stripped} messages with other headers"

    def finished(self, stream: Stream, before: Json) -> int:
        """Returns the sequence up to which clients may have finished the jobs."""
        if "stopped" not in self.seen:
            return int(before["state"]["last_seq"])
        return min(
            position(self.consumer("stopped", stream, c)) for c in stream.consumers
        )

    def of_durable(self, stream: Stream, consumer: Consumer) -> Iterator[str]:
        early, before, stopped, after = (
            self.consumer(moment, stream, consumer)
            for moment in ("early", "before", "stopped", "after")
        )
        if not after:
            if not self.returns(consumer):
                yield "missing"
            return
        if before["config"]["max_deliver"] != after["config"]["max_deliver"]:
            yield "max_deliver changed"
        if 0 < after["config"]["num_replicas"] < self.case.account.nodes:
            yield "num_replicas changed"
        if not stopped or stream.evicts:
            return
        repeated = early["ack_floor"]["stream_seq"] - position(after)
        if stream.keeps_everything and repeated >= MIN_DELIVERIES:
            yield f"repeats {repeated} messages"
        messages = self.stream("before", stream)["messages"]
        skipped = sum(position(stopped) < n <= position(after) for n, *_ in messages)
        if skipped >= MIN_DELIVERIES:
            yield f"skips {skipped} messages"

    def of_deliveries(self, stream: Stream, consumer: Consumer) -> Iterator[str]:
        if not stream.keeps_everything:
            return
        log = [e[2:] for e in self.received if e[:2] == [stream.name, consumer.name]]
        early = {digest for at, _, digest in log if at < self.seen["early"]["time"]}
        later = {digest: n for at, n, digest in log if at > self.seen["after"]["time"]}
        repeated = len(early & later.keys())
        # A new ordered consumer begins at the start.
        if consumer.mode == "pull" and repeated >= MIN_DELIVERIES:
            yield f"delivered {repeated} messages again"
        delivered, last = {digest for *_, digest in log}, max(later.values(), default=0)
        messages = self.stream("end", stream).get("messages", [])
        skipped = sum(n < last and d not in delivered for n, _, d, _ in messages)
        if skipped >= MIN_DELIVERIES:
            yield f"never delivered {skipped} messages"


def position(consumer: Json) -> int:
    return int(consumer["delivered"]["stream_seq"])
