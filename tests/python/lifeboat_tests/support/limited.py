"""Servers with storage limits, and what a plain client finds in their only account."""

import hashlib
import json
import os
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from lifeboat_tests.server import VERSION
from lifeboat_tests.support.jwts import Json, limits
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

ACCOUNT = "shop"
KIB = 1 << 10
MIB = 1 << 20


@dataclass(frozen=True)
class Limits:
    """`room` is what one replica of all streams can take, and `owner` sets that limit."""

    room: int
    owner: Literal["store", "account", "tier"] = "store"
    nodes: int = 1
    replicas: int = 1
    max_streams: int = -1
    requires_max_bytes: bool = False


class LimitedServers(Servers):
    def __init__(self, directory: Path, own: Limits, version: str = VERSION) -> None:
        self.limits = own
        has_operator = own.owner == "tier"
        super().__init__(directory, own.nodes, has_operator, (ACCOUNT,), version)
        if own.owner == "store":
            self.jetstream = {"max_file_store": own.room}

    def account_config(self, name: str) -> Json:
        config, own = super().account_config(name), self.limits
        if name == ACCOUNT:
            config["jetstream"] = {
                "max_file": own.room * own.replicas if own.owner == "account" else -1,
                "max_streams": own.max_streams,
                "max_bytes_required": own.requires_max_bytes,
            }
        return config

    def issue(self, name: str, age: int = 0, extra: Json | None = None) -> str:
        if name != ACCOUNT:
            return super().issue(name, age, extra)
        tier = {
            "disk_storage": self.limits.room,
            "streams": self.limits.max_streams,
            "consumer": -1,
            "max_bytes_required": self.limits.requires_max_bytes,
        }
        tiers = {"tiered_limits": {f"R{self.limits.replicas}": tier}}
        return super().issue(name, age, {"limits": limits(has_jetstream=False) | tiers})

    async def replace_by_empty_servers(self) -> Plain:
        self.kill(wipe=".")
        await self.start()
        client = await self.login(ACCOUNT)
        assert await client.streams() == []
        return client


@dataclass(frozen=True)
class Stream:
    config: Json
    # The digest of each message with its subject and its time, by sequence.
    messages: dict[int, str] = field(repr=False)
    ack_floors: dict[str, int]


async def read_stream(client: Plain, name: str) -> Stream:
    info = await client.api(f"STREAM.INFO.{name}")
    config, state = info["config"], info["state"]
    metadata = config.pop("metadata", {}).items()
    config["metadata"] = {key: text for key, text in metadata if "_nats." not in key}
    messages = {}
    for sequence in range(max(state["first_seq"], 1), state["last_seq"] + 1):
        if found := await client.api(f"STREAM.MSG.GET.{name}", {"seq": sequence}):
            text = json.dumps(found["message"], sort_keys=True)
            messages[sequence] = hashlib.sha256(text.encode()).hexdigest()
    consumers = (await client.api(f"CONSUMER.LIST.{name}"))["consumers"]
    floors = {each["name"]: each["ack_floor"]["consumer_seq"] for each in consumers}
    return Stream(config, messages, floors)


async def read_account(client: Plain) -> dict[str, Stream]:
    return {name: await read_stream(client, name) for name in await client.streams()}


async def publish_random(client: Plain, subject: str, size: int) -> bool:
    """Returns whether the message was stored. Random bytes do not compress."""
    response = await until(lambda: client.client.request(subject, os.urandom(size), 10))
    return "error" not in json.loads(response.data)


async def edit(client: Plain, name: str, **changes: object) -> None:
    config = (await client.api(f"STREAM.INFO.{name}"))["config"]
    await client.api(f"STREAM.UPDATE.{name}", config | changes)
