"""Creates the account, and works with it before and after its backup."""

import asyncio
import json
import random

from nats.js.api import ObjectMeta, ObjectMetaOptions

from lifeboat_tests.advice.fixtures import add_worker, update
from lifeboat_tests.disasters.clients import consume, read_messages
from lifeboat_tests.disasters.ledger import (
    BUCKET,
    MIRROR,
    OBJECTS,
    QUEUE,
    UPSTREAM,
    WORKER,
    Entry,
)
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until

# Before the backup and again after it, each log gets this many messages, of which
# each consumer acknowledges this many.
PUBLISHED, ACKNOWLEDGED = 10, 4
CONSUMER_REPLICAS = {"replicated": 0, "single": 1}
KEYS, OBJECT_NAMES = 12, 4
STORE = {"allow_rollup_hdrs": True, "allow_direct": True, "discard": "new"}
APPLICATION: dict[str, Json] = {
    QUEUE: {"subjects": [f"{QUEUE}.>"], "retention": "workqueue"},
    BUCKET: STORE
    | {"subjects": ["$KV.carts.>"], "max_msgs_per_subject": 1, "deny_delete": True},
    OBJECTS: STORE | {"subjects": ["$O.files.C.>", "$O.files.M.>"]},
    UPSTREAM: {"subjects": [f"{UPSTREAM}.>"]},
    MIRROR: {"mirror": {"name": UPSTREAM}},
}
# No edit removes a message.
EDITS: list[Json] = [
    {"max_msgs": 5000},
    {"max_age": 86_400 * 10**9},
    {"max_msg_size": 65_536},
    {"description": "edited"},
]


def is_log(stream: str) -> bool:
    """Whether a stream is one of those that each cluster has, such as `c_file3`."""
    return stream not in APPLICATION


class Workload:
    def __init__(self, site: Site, shop: Plain) -> None:
        self.site, self.shop, self.ledger = site, shop, site.ledger
        self.has_application = site.disaster.account_seed is not None
        self.random = random.Random(site.disaster.account_seed)
        self.clusters = sorted(set(site.clusters.values()))
        self.replica_counts = (1, 3) if len(site.nodes) > 1 else (1,)

    async def run(self) -> None:
        await self.create_logs()
        if self.has_application:
            await self.create_application()
        await self.work()
        if self.site.disaster.has_backup:
            await self.site.expect(0, f"backup system b/monday {self.site.logins()}")
            self.ledger.record_backup()
        if self.has_application:
            await self.change_setup()
        await self.work()
        # Followers apply the last entries with the next heartbeat.
        await asyncio.sleep(3)

    async def create(self, stream: str, cluster: str, config: Json) -> None:
        placement = {"cluster": cluster} if len(self.clusters) > 1 else None
        body = {"name": stream, "placement": placement} | config
        await self.shop.api(f"STREAM.CREATE.{stream}", body)
        self.ledger.streams.append(stream)

    async def create_logs(self) -> None:
        for cluster in self.clusters:
            for storage in ("file", "memory"):
                for replicas in self.replica_counts:
                    await self.create_log(cluster, storage, replicas)

    async def create_log(self, cluster: str, storage: str, replicas: int) -> None:
        stream = f"{cluster}_{storage}{replicas}"
        settings = {"storage": storage, "num_replicas": replicas}
        await self.create(stream, cluster, settings | {"subjects": [f"{stream}.>"]})
        for name, own in CONSUMER_REPLICAS.items():
            config = {"durable_name": name, "ack_policy": "all", "num_replicas": own}
            body = {"stream_name": stream, "config": config | {"ack_wait": 10**9}}
            await self.shop.api(f"CONSUMER.CREATE.{stream}.{name}", body)

    async def create_application(self) -> None:
        for stream, config in APPLICATION.items():
            replicas = {"num_replicas": self.random.choice(self.replica_counts)}
            cluster = self.random.choice(self.clusters)
            await self.create(stream, cluster, config | replicas)
        await add_worker(self.shop, QUEUE, WORKER)
        await add_worker(self.shop, UPSTREAM, "retired")

    async def change_setup(self) -> None:
        for stream in self.random.sample(self.ledger.streams, 4):
            self.ledger.edits[stream] = self.random.choice(EDITS)
            await update(self.shop, stream, **self.ledger.edits[stream])
        # A queue allows only one consumer for a subject.
        others = [stream for stream in self.ledger.streams if stream != QUEUE]
        for stream in self.random.sample(others, 3):
            self.ledger.new_consumers[stream] = "late"
            await add_worker(self.shop, stream, "late")
        if self.random.random() < 0.5:
            await add_worker(self.shop, QUEUE, WORKER, max_ack_pending=500)
        if self.random.random() < 0.5:
            await self.shop.api(f"CONSUMER.DELETE.{UPSTREAM}.retired")

    async def work(self) -> None:
        for stream in filter(is_log, self.ledger.streams):
            await self.work_on_log(stream)
        if self.has_application:
            await self.work_on_queue()
            await self.work_on_bucket()
            await self.work_on_objects()
            await self.work_on_upstream()

    async def publish(self, entry: Entry, subject: str, headers: Json | None) -> None:
        """Only a deletion has no payload."""
        payload = b"" if headers and "KV-Operation" in headers else entry.id.encode()

        async def probe() -> None:
            request = self.shop.client.request(subject, payload, 20, headers=headers)
            response = json.loads((await request).data)
            assert "error" not in response, response

        await until(probe)
        entry.acknowledge()

    async def work_on_log(self, stream: str) -> None:
        for _ in range(PUBLISHED):
            entry = self.ledger.add(stream)
            await self.publish(entry, f"{stream}.x", {"Nats-Msg-Id": entry.id})
        floor = len(self.ledger.entries_of(stream)) // PUBLISHED * ACKNOWLEDGED
        for consumer in CONSUMER_REPLICAS:
            sequence = 0
            while sequence < floor:
                message = await consume(self.shop, stream, consumer)
                sequence = message.metadata.sequence.stream

    async def work_on_queue(self) -> None:
        """Leaves a backlog, which can have jobs from before the backup."""
        for _ in range(self.random.randint(10, 20)):
            await self.publish(self.ledger.add(QUEUE), f"{QUEUE}.x", None)
        for _ in range(self.random.randint(2, 8)):
            job = await consume(self.shop, QUEUE, WORKER)
            self.ledger.finished_jobs.add(job.data.decode())

    async def work_on_bucket(self) -> None:
        for _ in range(self.random.randint(8, 16)):
            subject = f"$KV.carts.k{self.random.randrange(KEYS)}"
            entry = self.ledger.add(BUCKET, subject)
            deletion = {"KV-Operation": "DEL", "Entry": entry.id}
            is_deleted = self.random.random() < 0.2
            await self.publish(entry, subject, deletion if is_deleted else None)

    async def work_on_objects(self) -> None:
        store = await self.shop.client.jetstream(timeout=20).object_store("files")
        for _ in range(3):
            name = f"file{self.random.randrange(OBJECT_NAMES)}"
            parts = self.ledger.add_parts(OBJECTS, name, self.random.randint(2, 4))
            description, *chunks = (entry.id for entry in parts)
            options = ObjectMetaOptions(max_chunk_size=len(description))
            meta = ObjectMeta(name=name, description=description, options=options)
            await store.put(name, "".join(chunks).encode(), meta)
            for entry in parts:
                entry.acknowledge()

    async def work_on_upstream(self) -> None:
        async def probe() -> None:
            copied = await read_messages(self.shop, MIRROR)
            assert {message.id for message in copied} == self.ledger.content(UPSTREAM)

        for _ in range(self.random.randint(5, 15)):
            await self.publish(self.ledger.add(UPSTREAM), f"{UPSTREAM}.x", None)
        await until(probe)
