"""An application for tests: publishes equal orders, and pulls them from a durable consumer.

With the argument `gives-up`, it stops consuming when it loses its connection.
"""

import asyncio
import contextlib
import os
import sys

import nats
from nats.errors import Error
from nats.js import JetStreamContext


async def publish(jetstream: JetStreamContext) -> None:
    while True:
        with contextlib.suppress(Error, TimeoutError):
            await jetstream.publish("orders.new", b"order", timeout=1)
        await asyncio.sleep(0.01)


async def consume(jetstream: JetStreamContext, stop: asyncio.Event) -> None:
    orders = await jetstream.pull_subscribe("orders.>", "worker", stream="ORDERS")
    while not stop.is_set():
        try:
            for message in await orders.fetch(20, timeout=0.5):
                await message.ack()
        except Error, TimeoutError:
            await asyncio.sleep(0.05)


async def main() -> None:
    stop = asyncio.Event()

    async def disconnected() -> None:
        if "gives-up" in sys.argv:
            stop.set()

    client = await nats.connect(
        os.environ["NATS_URL"],
        disconnected_cb=disconnected,
        max_reconnect_attempts=-1,
        reconnect_time_wait=0.1,
    )
    print("connected to", os.environ["NATS_URL"], flush=True)
    jetstream = client.jetstream(timeout=30)
    await asyncio.gather(publish(jetstream), consume(jetstream, stop))


asyncio.run(main())
