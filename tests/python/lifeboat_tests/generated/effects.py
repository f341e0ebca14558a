"""Finds the harm of a runbook in what the witness and the application have recorded.

Each rule reports only what no right recovery explains. The rules also run for right
runbooks, which tests the generator.
"""

from collections.abc import Iterator

from lifeboat_tests.generated.account import Consumer, Json, Stream
from lifeboat_tests.generated.case import Case
from lifeboat_tests.generated.client import FAR_MIRROR
from lifeboat_tests.generated.deliveries import MIN_DELIVERIES, Deliveries
from lifeboat_tests.generated.mistakes import UNLIMITED
from lifeboat_tests.generated.records import Records


class Effects:
    def __init__(self, case: Case, records: Records) -> None:
        self.case = case
        self.records = records

    def find(self) -> list[str]:
        return [
            f"{stream.name}: {effect}"
            for stream in self.case.account.streams
            if self.case.runbook.target in ("", stream.name)
            for effect in self.of_stream(stream)
        ]

    def returns(self, part: Stream | Consumer) -> bool:
        runbook = self.case.runbook
        return part.is_created_by_app and (
            runbook.stops_clients or runbook.restarts_app
        )

    def of_stream(self, stream: Stream) -> Iterator[str]:
        before = self.records.stream("before", stream)
        after = self.records.stream("after", stream)
        if "late" in self.records.moments:
            late = self.records.stream("late", stream)
            if not late or len(late["consumers"]) < len(before["consumers"]):
                yield "incomplete after the recovery time"
        if stream.kind != "mirror":
            yield from self.of_messages(stream, before, after)
        elif stream.is_archive:
            yield from self.of_archive(stream)
        if not after:
            if not self.returns(stream):
                yield "missing"
            return
        for key in ("subjects", "num_replicas", *UNLIMITED):
            if before["config"].get(key) != after["config"].get(key):
                yield f"{key} changed"
        starts_later = after["state"]["first_seq"] > max(
            before["state"]["first_seq"], 1
        )
        if stream.kind == "mirror" and starts_later:
            yield "lacks the first messages"
        if stream.name == FAR_MIRROR:
            upstream = self.records.moments["after"]["streams"].get(
                stream.config["mirror"]["name"]
            )
            if upstream and after["state"]["last_seq"] > upstream["state"]["last_seq"]:
                yield "ahead of its upstream"
        for consumer in stream.consumers:
            effects = list(Deliveries(self.records, stream, consumer).find_harm())
            if consumer.is_durable:
                effects += self.of_durable(stream, consumer)
            yield from (f"{consumer.name} {effect}" for effect in effects)

    def of_archive(self, archive: Stream) -> Iterator[str]:
        """An archive can copy again only what its upstream still has."""
        account = self.case.account
        upstream = next(s for s in account.streams if archive in account.mirrors(s))
        lost = {message.digest for message in self.records.messages("before", archive)}
        for stream in archive, upstream:
            lost -= {
                message.digest for message in self.records.messages("after", stream)
            }
        if lost:
            yield f"{len(lost)} old messages lost"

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
        if "stopped" not in self.records.moments:
            return int(before["state"]["last_seq"])
        return min(
            self.records.position("stopped", stream, c) for c in stream.consumers
        )

    def of_durable(self, stream: Stream, consumer: Consumer) -> Iterator[str]:
        early, before, after = (
            self.records.consumer(moment, stream, consumer)
            for moment in ("early", "before", "after")
        )
        if not after:
            if not self.returns(consumer):
                yield "missing"
            return
        for key in "max_deliver", "filter_subject":
            if before["config"].get(key) != after["config"].get(key):
                yield f"{key} changed"
        if before.get("paused", False) != after.get("paused", False):
            yield "left paused" if after.get("paused") else "no longer paused"
        if 0 < after["config"]["num_replicas"] < self.case.account.nodes:
            yield "num_replicas changed"
        if "stopped" not in self.records.moments or stream.evicts:
            return
        old_position = self.records.position("stopped", stream, consumer)
        new_position = self.records.position("after", stream, consumer)
        messages = self.records.messages("before", stream)
        sequences = [m.sequence for m in messages if consumer.matches(m.subject)]
        floor = early["ack_floor"]["stream_seq"]
        repeated = sum(new_position < sequence <= floor for sequence in sequences)
        if stream.keeps_everything and repeated >= MIN_DELIVERIES:
            yield f"repeats {repeated} messages"
        skipped = sum(old_position < sequence <= new_position for sequence in sequences)
        if skipped >= MIN_DELIVERIES:
            yield f"skips {skipped} messages"
