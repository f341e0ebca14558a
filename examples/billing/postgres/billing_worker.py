"""A worker that bills each order once, in PostgreSQL. It knows nothing of Lifeboat."""

import asyncio
import contextlib
import json
import os

import nats
import psycopg
from nats.aio.msg import Msg

RETRY_DELAY = 0.5
# A third of the consumer's ack_wait.
HEARTBEAT = 1.0
NATS_ERRORS = (nats.errors.Error, TimeoutError)
# Without TLS, a drill can recognize the calls of one order.
DATABASE_URL = f"postgresql://{os.environ['DATABASE']}/?sslmode=disable"
# The unique key makes a repeat harmless.
INSERT = "insert into bills (order_id) values (%s) on conflict do nothing"


class Worker:
    def __init__(self) -> None:
        self.database: psycopg.AsyncConnection | None = None

    async def bill(self, order: str) -> None:
        if self.database is None or self.database.closed:
            self.database = await psycopg.AsyncConnection.connect(
                DATABASE_URL, autocommit=True
            )
        await self.database.execute(INSERT, [order])

    async def handle(self, message: Msg) -> None:
        try:
            order = json.loads(message.data)["order"]
        except ValueError, KeyError:
            await message.term()
            return
        job = asyncio.create_task(self.bill(order))
        while (await asyncio.wait([job], timeout=HEARTBEAT))[1]:
            with contextlib.suppress(*NATS_ERRORS):
                await message.in_progress()
        if job.exception():
            await message.nak(RETRY_DELAY)
        else:
            await message.ack()


async def main() -> None:
    client = await nats.connect(
        os.environ["NATS_URL"],
        max_reconnect_attempts=-1,
        reconnect_time_wait=RETRY_DELAY,
    )
    orders = await client.jetstream().pull_subscribe_bind("billing", "ORDERS")
    worker = Worker()
    while True:
        try:
            for message in await orders.fetch(1, 1):
                await worker.handle(message)
        except NATS_ERRORS:
            await asyncio.sleep(0.05)


if __name__ == "__main__":
    asyncio.run(main())
