"""Draws an account and its clients."""

from dataclasses import dataclass, field
from random import Random
from typing import Any, Literal

from lifeboat_tests.generated.client import PAUSE_END

Json = dict[str, Any]
Kind = Literal["log", "queue", "interest", "bucket", "objects", "mirror"]
Mode = Literal["pull", "ordered", "watcher", "idle"]
# "workload" stands for the clients of Lifeboat.
Clients = Literal["workload", "Python", "Go"]
Shutdown = Literal["Close", "Unsubscribe", "Drain"]
SHUTDOWNS: list[Shutdown] = ["Close", "Unsubscribe", "Drain"]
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
    mode: Mode
    config: Json = field(default_factory=dict)
    is_created_by_app: bool = False
    # `PullSubscribe` of nats.go creates it, instead of `AddConsumer`.
    is_created_by_library: bool = False
    # Messages per second that the application can process.
    rate: float = 0

    @property
    def is_durable(self) -> bool:
        return self.mode in ("pull", "idle")

    @property
    def is_paused(self) -> bool:
        return "pause_until" in self.config

    @property
    def filter(self) -> str:
        return str(self.config.get("filter_subject", ""))

    def matches(self, subject: str) -> bool:
        if self.filter.endswith(">"):
            return subject.startswith(self.filter[:-1])
        return self.filter in ("", subject)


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
    # A mirror that keeps the messages that its upstream evicts.
    is_archive: bool = False

    @property
    def limits(self) -> Json:
        return {k: v for k, v in self.config.items() if k.startswith("max_")}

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
    clients: Clients
    # Messages per second and stream.
    rate: int
    # The consumers are behind at the backup, so that queues have jobs to lose.
    has_backlog: bool
    has_message_ids: bool
    # How the Go application ends its subscriptions.
    shutdown: Shutdown = "Close"
    streams: list[Stream] = field(default_factory=list)

    @property
    def has_app(self) -> bool:
        return self.clients != "workload"

    def deletes_at_shutdown(self, consumer: Consumer) -> bool:
        return consumer.is_created_by_library and self.shutdown != "Close"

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
        """A watcher is an ordered consumer too."""
        return any(not c.is_durable for s in self.streams for c in s.consumers)


def draw_account(rng: Random, clients: Clients) -> Account:
    account = Account(
        nodes=3 if rng.random() < 0.12 else 1,
        clients=clients,
        rate=rng.choice([25, 40]),
        has_backlog=rng.random() < 0.6,
        has_message_ids=rng.random() < 0.5,
        shutdown=rng.choice(SHUTDOWNS) if clients == "Go" else "Close",
    )
    for number in range(rng.randint(2, 3)):
        stream = draw_stream(rng, account, rng.choices(KINDS, WEIGHTS)[0], number)
        account.streams.append(stream)
        if stream.keeps_everything and rng.random() < 0.3:
            account.streams.append(make_copy(f"COPY{number}", stream))
        elif stream.kind == "log" and stream.evicts and rng.random() < 0.6:
            account.streams.append(draw_archive(rng, f"ARCHIVE{number}", stream))
    if account.has_app and rng.random() < 0.1:
        subjects = {"subjects": ["dead.>"]}
        account.streams.append(Stream("DEAD", "log", subjects, is_quiet=True))
    for stream in account.streams:
        stream.config["num_replicas"] = account.nodes
    return account


def make_copy(name: str, upstream: Stream) -> Stream:
    """Returns a mirror with the limits of its upstream, which needs no backup."""
    config = {"mirror": {"name": upstream.name}, **upstream.limits}
    return Stream(name, "mirror", config, is_created_by_app=upstream.is_created_by_app)


def draw_archive(rng: Random, name: str, upstream: Stream) -> Stream:
    config = {"mirror": {"name": upstream.name}, **rng.choice(LIMITS)}
    archive = Stream(name, "mirror", config, is_archive=True)
    archive.is_created_by_app = upstream.is_created_by_app
    return archive


def draw_stream(rng: Random, account: Account, kind: Kind, number: int) -> Stream:
    name = f"{kind.upper()}{number}"
    stream = Stream(name, kind, {"subjects": [f"{name.lower()}.>", f"old{number}.>"]})
    stream.is_created_by_app = account.has_app and rng.random() < 0.35
    shared = {"discard": "new", "allow_rollup_hdrs": True, "allow_direct": True}
    modes: list[Mode] = []
    if kind == "log":
        stream.evicts = rng.random() < 0.25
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
        if account.clients == "Go" and rng.random() < 0.8:
            modes.append("watcher")
    else:
        stream.name, stream.evicts = f"OBJ_{name}", True
        stream.config = {"subjects": [f"$O.{name}.C.>", f"$O.{name}.M.>"], **shared}
    for index, mode in enumerate(modes):
        consumer = Consumer(f"{mode}{index}", mode)
        if mode == "pull":
            configure_consumer(rng, account, stream, consumer)
        elif mode == "idle" and rng.random() < 0.5:
            consumer.config["pause_until"] = PAUSE_END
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
    if consumer.is_created_by_app and account.clients == "Go":
        consumer.is_created_by_library = rng.random() < 0.7
    consumer.rate = account.rate * (0.5 if account.has_backlog else 4)
    if stream.kind == "log" and rng.random() < 0.3:
        # Applications alternate between the tokens 0 and 1, so half of the messages match.
        token = "0" if account.has_app else ">"
        consumer.config["filter_subject"] = f"{stream.name.lower()}.{token}"
        consumer.rate /= 2


def parse_account(fields: Json) -> Account:
    """Reverses `dataclasses.asdict`."""
    streams = [
        Stream(**{**each, "consumers": [Consumer(**c) for c in each["consumers"]]})
        for each in fields["streams"]
    ]
    return Account(**{**fields, "streams": streams})
