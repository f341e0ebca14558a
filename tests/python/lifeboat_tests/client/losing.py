"""A test that has to fail."""

import lifeboat_nats

from lifeboat_tests.client.orders import ORDERS, lose_orders


async def test_restore_loses_orders() -> None:
    async with lifeboat_nats.drill(nodes=1, streams=[ORDERS]) as drill:
        await lose_orders(drill)
