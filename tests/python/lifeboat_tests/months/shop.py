"""The streams of an ordinary account, and the daily work of its clients."""

import asyncio
import itertools
import json
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random

from lifeboat_tests.months import devices
from lifeboat_tests.months.site import VERSIONS, Site
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until

SECOND = 10**9


@dataclass
class Stream:
    config: Json
    since: str = VERSIONS[0]
    #: The filter of each durable consumer.
    consumers: dict[str, str] = field(default_factory=dict)


def bucket(name: str, history: int) -> Stream:
    return Stream(
        {
            "subjects": [f"$KV.{name}.>"],
            "max_msgs_per_subject": history,
            "allow_rollup_hdrs": True,
            "allow_direct": True,
            "discard": "new",
        }
    )


def summand(name: str) -> Json:
    return {"name": name, "subject_transforms": [{"src": f"{name}.>", "dest": "sum.>"}]}


STREAMS = {
    "ORDERS": Stream({"max_age": 86400 * SECOND}, consumers={"billing": ""}),
    "ARCHIVE": Stream({"mirror": {"name": "ORDERS"}, "subjects": None}),
    "TICKS": Stream({"max_age": 2 * SECOND, "duplicate_window": SECOND}),
    "RING": Stream({"max_msgs": 40}),
    "SIZED": Stream({"max_bytes": 8000}),
    "JOBS": Stream({"retention": "workqueue"}, consumers={"worker": ""}),
    "MAILS": Stream(
        {"retention": "interest"}, consumers={"all": "", "some": "MAILS.0"}
    ),
    "STATES": Stream({"allow_rollup_hdrs": True}),
    "KV_config": bucket("config", 5),
    "KV_carts": bucket("carts", 1),
    "OBJ_files": Stream(
        {"subjects": ["$O.files.C.>", "$O.files.M.>"], "allow_rollup_hdrs": True}
    ),
    "TOKENS": Stream({"allow_msg_ttl": True}, "2.11.11"),
    "TIMERS": Stream(
        {"allow_msg_schedules": True, "allow_rollup_hdrs": True}, "2.12.8"
    ),
    "EAST": Stream({"allow_msg_counter": True}, "2.12.8"),
    "WEST": Stream({"allow_msg_counter": True}, "2.12.8"),
    "TOTAL": Stream(
        {"allow_msg_counter": True, "sources": [summand("EAST"), summand("WEST")]},
        "2.12.8",
    ),
}


def in_seconds(seconds: int) -> str:
    return (datetime.now(UTC) + timedelta(seconds=seconds)).isoformat()


class Shop:
    def __init__(self, site: Site, client: Plain, random: Random) -> None:
        self.site, self.client, self.random = site, client, random
        self.streams: list[str] = []
        self.carts: list[int] = []
        self.devices: list[asyncio.StreamWriter] = []
        self.numbers = itertools.count()

    async def deploy(self) -> None:
        """Creates the streams that the servers support and lack."""
        self.streams = [name for name in await self.client.streams() if name in STREAMS]
        for name, stream in STREAMS.items():
            if name in self.streams or not self.site.has_version(stream.since):
                continue
            config = {"name": name, "subjects": [f"{name}.>"], "num_replicas": 3}
            await self.client.api(f"STREAM.CREATE.{name}", config | stream.config)
            for consumer, subject in stream.consumers.items():
                await self.add_consumer(name, consumer, filter_subject=subject)
            self.streams.append(name)

    async def add_consumer(self, stream: str, name: str, **config: object) -> None:
        config |= {"durable_name": name, "ack_policy": "explicit"}
        await self.client.api(
            f"CONSUMER.CREATE.{stream}.{name}",
            {"stream_name": stream, "config": config},
        )

    async def publish(self, subject: str, headers: Json | None = None) -> None:
        async def probe() -> None:
            response = await self.client.client.request(
                subject, payload, 3, headers=headers
            )
            assert "error" not in json.loads(response.data), response.data

        payload = b"" if headers else self.random.randbytes(self.random.randint(8, 300))
        await until(probe)

    async def consume(self, stream: str, consumer: str) -> None:
        async def probe() -> None:
            job = await connection.request(pull, b'{"no_wait":true}', 3, old_style=True)
            if job.reply:
                await connection.request(job.reply, b"+ACK", 3)

        connection = self.client.client
        pull = f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}"
        await until(probe)

    async def tick(self) -> None:
        """Publishes without a pause for backups, audits or restarts."""
        while True:
            await self.client.client.publish("TICKS.now", b"tick")
            await asyncio.sleep(0.25)

    async def work(self) -> None:
        for name in self.streams:
            for _ in range(self.random.randint(3, 9)):
                await self.write_to(name)
            for consumer in STREAMS[name].consumers:
                for _ in range(self.random.randint(2, 8)):
                    await self.consume(name, consumer)
        await self.exchange_devices()

    async def write_to(self, name: str) -> None:
        key = self.random.randrange(8)
        subject = f"{name}.{key}"
        if name == "KV_config":
            purge = {"KV-Operation": "PURGE", "Nats-Rollup": "sub"}
            headers = self.random.choice([{"KV-Operation": "DEL"}, purge, *[None] * 10])
            await self.publish(f"$KV.config.{key}", headers)
        elif name == "KV_carts":
            self.carts.append(next(self.numbers))
            await self.publish(f"$KV.carts.{self.carts[-1]}")
            if len(self.carts) > 20:
                await self.publish(
                    f"$KV.carts.{self.carts.pop(key)}", {"KV-Operation": "DEL"}
                )
        elif name == "OBJ_files":
            await until(lambda: self.replace_object(f"file{key}"))
        elif name == "STATES":
            rollup = self.random.choice(["all", *["sub"] * 9, *[""] * 30])
            await self.publish(subject, {"Nats-Rollup": rollup} if rollup else None)
        elif name == "TOKENS":
            await self.publish(subject, {"Nats-TTL": self.random.choice(["2s", "1h"])})
        elif name == "TIMERS":
            await self.publish(
                subject,
                {
                    "Nats-Schedule": f"@at {in_seconds(3)}",
                    "Nats-Schedule-Target": "TIMERS.due",
                },
            )
        elif name in ("EAST", "WEST"):
            await self.publish(subject, {"Nats-Incr": "+1"})
        elif name not in ("ARCHIVE", "TOTAL", "TICKS"):
            await self.publish(subject)

    async def replace_object(self, name: str) -> None:
        store = await self.client.client.jetstream().object_store("files")
        await store.put(name, name.encode())
        if self.random.random() < 0.1:
            await store.delete(name)

    async def exchange_devices(self) -> None:
        self.disconnect_devices(self.random.randint(0, len(self.devices)))
        port = self.site.mqtt_ports[self.random.choice(self.site.nodes)]
        name = f"device{next(self.numbers)}"
        self.devices.append(await until(lambda: devices.connect(port, name)))

    def disconnect_devices(self, remaining: int = 0) -> None:
        while len(self.devices) > remaining:
            devices.disconnect(self.devices.pop(0))
