"""What the cases have in common."""

import nats
from lifeboat_nats import Drill

ORDERS = {"name": "ORDERS", "subjects": ["orders.>"]}


async def place_orders(drill: Drill, orders: int) -> None:
    async with await nats.connect(drill.url) as client:
        for _ in range(orders):
            await client.jetstream().publish("orders.new", b"paid", timeout=30)


async def lose_orders(drill: Drill) -> None:
    await drill.backup("ORDERS", "nightly")
    await place_orders(drill, 200)
    await drill.start(await drill.kill("leader of ORDERS", wipe=True))
    await drill.restore("nightly")
