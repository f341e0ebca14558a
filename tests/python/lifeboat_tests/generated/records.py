"""Reads what the witness and the application have recorded during a case."""

import json
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.generated.account import Consumer, Json, Stream


@dataclass
class Delivery:
    stream: str
    consumer: str
    time: float
    sequence: int
    digest: int


@dataclass
class StoredMessage:
    sequence: int
    subject: str
    digest: int
    headers: dict[str, str]


class Records:
    def __init__(self, directory: Path) -> None:
        self.moments: dict[str, Json] = {
            path.stem.removeprefix("seen-"): json.loads(path.read_text())
            for path in directory.glob("seen-*.json")
        }
        log = directory / "received.jsonl"
        lines = log.read_text().splitlines() if log.exists() else []
        self.log = [Delivery(*json.loads(line)) for line in lines]

    @property
    def is_complete(self) -> bool:
        """Whether the drill reached the end of the runbook."""
        return "after" in self.moments

    def time(self, moment: str) -> float:
        return float(self.moments[moment]["time"])

    def stream(self, moment: str, stream: Stream) -> Json:
        streams = self.moments.get(moment, {}).get("streams", {})
        return dict(streams.get(stream.name, {}))

    def consumer(self, moment: str, stream: Stream, consumer: Consumer) -> Json:
        consumers = self.stream(moment, stream).get("consumers", {})
        return dict(consumers.get(consumer.name, {}))

    def messages(self, moment: str, stream: Stream) -> list[StoredMessage]:
        rows = self.stream(moment, stream).get("messages", [])
        return [StoredMessage(*row) for row in rows]

    def deliveries(self, stream: Stream, consumer: Consumer) -> list[Delivery]:
        return [
            delivery
            for delivery in self.log
            if delivery.stream == stream.name and delivery.consumer == consumer.name
        ]

    def position(self, moment: str, stream: Stream, consumer: Consumer) -> int:
        """Returns the last delivered sequence, even if nats.go has deleted the consumer."""
        if info := self.consumer(moment, stream, consumer):
            return int(info["delivered"]["stream_seq"])
        log = self.deliveries(stream, consumer)
        return max((d.sequence for d in log if d.time < self.time(moment)), default=0)
