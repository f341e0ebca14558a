"""A shop that takes orders, and bills each one once. It knows nothing of Lifeboat."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator

import nats
from nats.aio.client import Client
from nats.js import JetStreamContext
from nats.js.api import ConsumerConfig

TIMEOUT = 1.0
RETRY_DELAY = 0.2
# Enough for an election, even if each attempt fails at once.
ATTEMPTS = 200
ERRORS = (nats.errors.Error, TimeoutError)


class Shop:
    def __init__(self, client: Client) -> None:
        self.client = client
        self.js = client.jetstream(timeout=TIMEOUT)
        # A real shop has a table with a unique key.
        self.bills: list[bytes] = []

    async def take_orders(self, count: int) -> None:
        for number in range(count):
            await self.take_order(f"order-{number}")

    async def take_order(self, order_id: str) -> None:
        order = json.dumps({"id": order_id, "cents": 995}).encode()
        for _ in range(ATTEMPTS):
            # With this header, the stream recognizes a retry.
            headers = {"Nats-Msg-Id": order_id}
            try:
                await self.js.publish("orders.new", order, headers=headers)
                return
            except ERRORS:
                await asyncio.sleep(RETRY_DELAY)
        raise RuntimeError(f"{order_id} was not stored")

    async def work(self, orders: JetStreamContext.PullSubscription) -> None:
        while True:
            try:
                for message in await orders.fetch(1, TIMEOUT):
                    self.bill(message.data)
                    await message.ack_sync(TIMEOUT)
            except ERRORS:
                # The consumer delivers an unacknowledged order again.
                await asyncio.sleep(RETRY_DELAY)

    def bill(self, order: bytes) -> None:
        if order not in self.bills:
            self.bills.append(order)

    def billed_orders(self) -> list[bytes]:
        return list(self.bills)


async def connect(url: str) -> Client:
    return await nats.connect(
        url, max_reconnect_attempts=-1, reconnect_time_wait=RETRY_DELAY
    )


@contextlib.asynccontextmanager
async def run_shop(url: str, replicas: int = 3) -> AsyncIterator[Shop]:
    async with await connect(url) as checkout, await connect(url) as billing:
        js = billing.jetstream(timeout=30)
        await js.add_stream(name="ORDERS", subjects=["orders.>"], num_replicas=replicas)
        config = ConsumerConfig(ack_wait=TIMEOUT)
        orders = await js.pull_subscribe("orders.new", "billing", "ORDERS", config)
        shop = Shop(checkout)
        worker = asyncio.create_task(shop.work(orders))
        try:
            yield shop
        finally:
            worker.cancel()
