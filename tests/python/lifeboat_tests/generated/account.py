"""Draws an account and its clients."""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random
from typing import Any, Literal

Json = dict[str, Any]
Kind = Literal["log", "queue", "interest", "bucket", "objects", "mirror"]
SECOND = 10**9
KINDS: list[Kind] = ["log", "queue", "interest", "bucket", "objects"]
WEIGHTS = [3, 1, 1, 2, 1]
LIMITS: list[Json] = [
    {},
    {"max_msgs": 100_000},
    {"max_age": 3600 * SECOND},
    {"max_bytes": 64 << 20},
]
EVICTING_LIMITS: list[Json] = [{"max_msgs": 40}, {"max_msgs_per_subject": 20}]


@dataclass
class Consumer:
    name: str
    mode: Literal["pull", "ordered", "idle"]
    config: Json = field(default_factory=dict)
    is_created_by_app: bool = False


@dataclass
class Stream:
    name: str
    kind: Kind
    config: Json
    consumers: list[Consumer] = field(default_factory=list)
    is_created_by_app: bool = False
    # Its messages are removed when newer ones arrive.
    evicts: bool = False
    # No client publishes to it.
    is_quiet: bool = False
    keys: int = 0
    # The application also writes keys that it never writes again.
    has_cold_keys: bool = False

    @property
    def bucket(self) -> str:
        return self.name.partition("_")[2]

    @property
    def is_queue(self) -> bool:
        return self.kind in ("queue", "interest")

    @property
    def keeps_everything(self) -> bool:
        return self.kind == "log" and not self.evicts and not self.is_quiet


@dataclass
class Account:
    nodes: int
    has_app: bool
    # Messages per second and stream.
    rate: int
    # The consumers are behind at the backup, so that queues have jobs to lose.
    has_backlog: bool
    has_message_ids: bool
    streams: list[Stream] = field(default_factory=list)

    def mirrors(self, stream: Stream) -> list[Stream]:
        upstream = {"name": stream.name}
        return [each for each in self.streams if each.config.get("mirror") == upstream]

    def has(self, kind: Kind) -> bool:
        return any(stream.kind == kind for stream in self.streams)

    @property
    def replaces_objects(self) -> bool:
        return self.has_app and self.has("objects")

    @property
    def has_ordered_consumer(self) -> bool:
        return any(c.mode == "ordered" for s in self.streams for c in s.consumers)


def draw_account(rng: Random) -> Account:
    account = Account(
        nodes=3 if rng.random() < 0.12 else 1,
        has_app=rng.random() < 0.6,
        rate=rng.choice([25, 40]),
        has_backlog=rng.random() < 0.6,
        has_message_ids=rng.random() < 0.5,
    )
    for number in range(rng.randint(2, 3)):
        stream = draw_stream(rng, account, rng.choices(KINDS, WEIGHTS)[0], number)
        account.streams.append(stream)
        if stream.keeps_everything and rng.random() < 0.3:
            config = {"mirror": {"name": stream.name}}
            mirror = Stream(f"COPY{number}", "mirror", config)
            mirror.is_created_by_app = stream.is_created_by_app
            account.streams.append(mirror)
    if account.has_app and rng.random() < 0.1:
        subjects = {"subjects": ["dead.>"]}
        account.streams.append(Stream("DEAD", "log", subjects, is_quiet=True))
    for stream in account.streams:
        stream.config["num_replicas"] = account.nodes
    return account


def draw_stream(rng: Random, account: Account, kind: Kind, number: int) -> Stream:
    name = f"{kind.upper()}{number}"
    stream = Stream(name, kind, {"subjects": [f"{name.lower()}.>", f"old{number}.>"]})
    stream.is_created_by_app = account.has_app and rng.random() < 0.35
    shared = {"discard": "new", "allow_rollup_hdrs": True, "allow_direct": True}
    modes: list[Literal["pull", "ordered", "idle"]] = []
    if kind == "log":
        stream.evicts = rng.random() < 0.2
        stream.config.update(rng.choice(EVICTING_LIMITS if stream.evicts else LIMITS))
        modes += ["pull"] * rng.choice([0, 1, 1, 1, 2])
        if account.has_app and rng.random() < 0.25:
            modes.append("ordered")
        if not stream.is_created_by_app and rng.random() < 0.2:
            modes.append("idle")
    elif stream.is_queue:
        retention = "workqueue" if kind == "queue" else "interest"
        stream.config.update(rng.choice(LIMITS), retention=retention)
        modes += ["pull"] * (1 if kind == "queue" else rng.randint(1, 2))
    elif kind == "bucket":
        stream.name, stream.evicts = f"KV_{name}", True
        stream.keys = rng.choice([1, 5, 20, 100])
        stream.has_cold_keys = rng.random() < 0.5
        stream.config = {
            "subjects": [f"$KV.{name}.>"],
            "max_msgs_per_subject": rng.choice([1, 1, 2, 5, 64]),
            "deny_delete": True,
            **shared,
        }
    else:
        stream.name, stream.evicts = f"OBJ_{name}", True
        stream.config = {"subjects": [f"$O.{name}.C.>", f"$O.{name}.M.>"], **shared}
    for index, mode in enumerate(modes):
        consumer = Consumer(f"{mode}{index}", mode)
        if mode == "pull":
            configure_consumer(rng, account, stream, consumer)
        stream.consumers.append(consumer)
    return stream


def configure_consumer(
    rng: Random, account: Account, stream: Stream, consumer: Consumer
) -> None:
    # Deliveries that a fault interrupts come again before the drill ends.
    consumer.config = {"ack_policy": "explicit", "ack_wait": 2 * SECOND}
    if rng.random() < 0.4:
        consumer.config["max_deliver"] = rng.choice([5, 20])
    # A declared queue needs a declared consumer.
    is_optional = account.has_app and not stream.is_queue and rng.random() < 0.5
    consumer.is_created_by_app = stream.is_created_by_app or is_optional
    if consumer.is_created_by_app and stream.kind != "queue" and rng.random() < 0.5:
        consumer.config["deliver_policy"] = "new"


def parse_account(fields: Json) -> Account:
    """Reverses `dataclasses.asdict`."""
    streams = [
        Stream(**{**each, "consumers": [Consumer(**c) for c in each["consumers"]]})
        for each in fields["streams"]
    ]
    return Account(**{**fields, "streams": streams})
