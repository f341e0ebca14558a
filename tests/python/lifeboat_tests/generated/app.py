"""The Python application of `case.json`. It logs its deliveries in `received.jsonl`."""

import asyncio
import contextlib
import itertools
import json
import os
import signal
import time
import zlib
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TextIO

import nats
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.errors import Error
from nats.js.api import ConsumerConfig, StreamConfig
from nats.js.errors import NotFoundError

from lifeboat_tests.generated.account import Account, Consumer, Stream, parse_account


class App:
    def __init__(self, client: Client, account: Account, log: TextIO) -> None:
        self.account, self.log = account, log
        self.manager = client.jetstream(timeout=10)
        self.jetstream = client.jetstream(timeout=1)
        self.stop = asyncio.Event()

    async def create_missing(self, stream: Stream) -> None:
        if stream.is_created_by_app:
            try:
                await self.manager.stream_info(stream.name)
            except NotFoundError:
                fields = {"name": stream.name, **stream.config}
                await self.manager.add_stream(StreamConfig.from_response(fields))
        for consumer in (c for c in stream.consumers if c.is_created_by_app):
            try:
                await self.manager.consumer_info(stream.name, consumer.name)
            except NotFoundError:
                fields = {"durable_name": consumer.name, **consumer.config}
                config = ConsumerConfig.from_response(fields)
                await self.manager.add_consumer(stream.name, config)

    async def repeat(self, work: Callable[[int], Awaitable[None]], rate: float) -> None:
        """Ends between two calls, so that a stop leaves no delivery unacknowledged."""
        for number in itertools.count():
            if self.stop.is_set():
                return
            with contextlib.suppress(Error, TimeoutError):
                await work(number)
            await asyncio.sleep(1 / rate)

    async def write(self, stream: Stream, number: int) -> None:
        text = f"{stream.name}-{os.getpid()}-{number}"
        if stream.kind == "objects":
            store = await self.jetstream.object_store(stream.bucket)
            name = text if number % 2 else "latest"
            await store.put(name, text.encode() * 50)
        elif stream.kind == "bucket":
            is_cold = stream.has_cold_keys and number % 4 == 0
            key = text if is_cold else f"key{number % stream.keys}"
            # The requests of `KeyValue.put` and `delete`, without a lookup of the bucket.
            subject = f"$KV.{stream.bucket}.{key}"
            if number % 14 == 13:
                await self.jetstream.publish(subject, headers={"KV-Operation": "DEL"})
            else:
                await self.jetstream.publish(subject, text.encode())
        else:
            headers = {"Tenant": f"tenant{number % 3}"}
            if self.account.has_message_ids:
                headers["Nats-Msg-Id"] = text
            subject = f"{stream.name.lower()}.{number % 2}"
            await self.jetstream.publish(subject, text.encode(), headers=headers)

    async def record(self, consumer: Consumer, message: Msg) -> None:
        stream, sequence = message.metadata.stream, message.metadata.sequence.stream
        entry = [stream, consumer.name, time.time(), sequence, zlib.crc32(message.data)]
        print(json.dumps(entry), file=self.log, flush=True)

    async def pull(self, stream: Stream, consumer: Consumer) -> None:
        jobs = await self.jetstream.pull_subscribe_bind(consumer.name, stream.name)

        async def work(_: int) -> None:
            for message in await jobs.fetch(1, timeout=0.5):
                await self.record(consumer, message)
                await message.ack_sync()

        await self.repeat(work, consumer.rate)

    async def follow(self, stream: Stream, consumer: Consumer) -> None:
        with contextlib.suppress(Error, TimeoutError):
            await self.manager.subscribe(
                stream.config["subjects"][0],
                stream=stream.name,
                cb=partial(self.record, consumer),
                ordered_consumer=True,
                idle_heartbeat=1,
            )

    async def run(self) -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, self.stop.set)
        tasks = []
        for stream in self.account.streams:
            # The runbook may have omitted a declared stream.
            with contextlib.suppress(NotFoundError):
                await self.create_missing(stream)
            for consumer in stream.consumers:
                if consumer.mode == "ordered":
                    await self.follow(stream, consumer)
                elif consumer.mode == "pull":
                    tasks.append(self.pull(stream, consumer))
            if stream.kind != "mirror" and not stream.is_quiet:
                rate = 5 if stream.kind == "objects" else self.account.rate
                tasks.append(self.repeat(partial(self.write, stream), rate))
        await asyncio.gather(*tasks)


async def report(error: Exception) -> None:
    print(repr(error), flush=True)


async def main(log: TextIO) -> None:
    account = parse_account(json.loads(Path("case.json").read_text())["account"])
    client = await nats.connect(
        os.environ["NATS_URL"],
        max_reconnect_attempts=-1,
        reconnect_time_wait=0.2,
        error_cb=report,
    )
    await App(client, account, log).run()
    await client.close()


if __name__ == "__main__":
    with open("received.jsonl", "a") as received:
        asyncio.run(main(received))
