import lifeboat_nats
import pytest
from shop import run_shop


@pytest.mark.parametrize("fault", lifeboat_nats.FAULTS)
async def test_each_order_is_billed_once(fault: str) -> None:
    async with lifeboat_nats.drill(expect={"delivery": "exactly-once"}) as drill:
        async with run_shop(drill.url) as shop:
            async with drill.during(fault):
                await shop.take_orders(100)
            await drill.wait_consumed()
        await drill.processed(shop.billed_orders())
