"""The application of the shop: publishes a shipment for each order."""

import asyncio
import os

import nats
from nats.errors import Error


async def main() -> None:
    client = await nats.connect(os.environ["NATS_URL"], max_reconnect_attempts=-1)
    jetstream = client.jetstream()
    orders = await jetstream.pull_subscribe_bind("shipping", "ORDERS")
    while True:
        try:
            for order in await orders.fetch(20, timeout=1):
                await jetstream.publish("shipments.new", order.data)
                await order.ack()
        # Without this, the worker exits while its consumer is being restored, and the drill fails.
        except Error, TimeoutError:
            await asyncio.sleep(0.1)


asyncio.run(main())
