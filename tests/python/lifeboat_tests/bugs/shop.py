"""What the services share: their streams, their calls, and a correct worker."""

import asyncio
import contextlib
import json
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any

import nats
from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.js import JetStreamContext
from nats.js.api import ConsumerConfig

ACK_WAIT = 2
RETRY_DELAY = 0.2
NATS_ERRORS = (nats.errors.Error, TimeoutError)
ERRORS = (*NATS_ERRORS, OSError)

Work = Callable[[Msg], Awaitable[None]]


def order_of(message: Msg) -> str:
    return str(json.loads(message.data)["order"])


async def bill(*orders: str, method: str = "PUT") -> None:
    host, port = os.environ["BILLS"].split(":")
    body = "\n".join(orders)
    head = f"{method} /bills HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n"
    reader, writer = await asyncio.open_connection(host, int(port))
    with contextlib.closing(writer):
        writer.write((head + body).encode())
        response = await reader.read()
    if b" 204 " not in response:
        raise OSError(f"no bill: {response!r}")


async def bill_message(message: Msg) -> None:
    await bill(order_of(message))


async def finish(message: Msg, work: Work) -> None:
    """Acknowledges after the work, retries an error, and drops a malformed message."""
    with contextlib.suppress(*NATS_ERRORS):
        try:
            await work(message)
        except ERRORS:
            await message.nak(RETRY_DELAY)
        except json.JSONDecodeError:
            await message.term()
        else:
            await message.ack()


@dataclass
class Shop:
    client: Client
    js: JetStreamContext
    is_fixed: bool

    @classmethod
    async def open(cls, is_fixed: bool, attempts: int = -1) -> Shop:
        client = await nats.connect(
            os.environ["NATS_URL"],
            max_reconnect_attempts=attempts,
            reconnect_time_wait=RETRY_DELAY,
        )
        js = client.jetstream(timeout=20)
        for name in ("ORDERS", "INVOICES"):
            subjects = [f"{name.lower()}.>"]
            await js.add_stream(name=name, subjects=subjects, num_replicas=3)
        return cls(client, js, is_fixed)

    async def subscribe(self, **settings: Any) -> JetStreamContext.PullSubscription:
        config = ConsumerConfig(**{"ack_wait": ACK_WAIT, **settings})
        return await self.js.pull_subscribe("orders.>", "billing", "ORDERS", config)

    async def batches(self, size: int, **settings: Any) -> AsyncIterator[list[Msg]]:
        orders = await self.subscribe(**settings)
        while True:
            try:
                yield await orders.fetch(size, 1)
            except NATS_ERRORS:
                await asyncio.sleep(RETRY_DELAY)

    async def messages(self, **settings: Any) -> AsyncIterator[Msg]:
        async for batch in self.batches(1, **settings):
            for message in batch:
                yield message

    async def work(self, work: Work = bill_message, **settings: Any) -> None:
        async for message in self.messages(**settings):
            await finish(message, work)

    async def invoice(self, message: Msg) -> None:
        headers = {"Nats-Msg-Id": order_of(message)}
        await self.js.publish("invoices.new", message.data, 1, headers=headers)


Service = Callable[[Shop], Coroutine[None, None, None]]
SERVICES: dict[str, Service] = {}


def service(function: Service) -> Service:
    SERVICES[function.__name__.replace("_", "-")] = function
    return function
