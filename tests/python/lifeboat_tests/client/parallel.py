"""Tests for `pytest -n`."""

from pathlib import Path

import lifeboat_nats
import pytest

from lifeboat_tests.client.orders import ORDERS, place_orders

twenty_times = pytest.mark.parametrize("number", range(20))


@twenty_times
async def test_restart(number: int) -> None:
    async with lifeboat_nats.drill(nodes=1, streams=[ORDERS]) as drill:
        await place_orders(drill, number + 1)
        await drill.start(await drill.kill("n1"))
        await drill.wait_replicas("ORDERS")
    assert drill.result.acknowledged == number + 1


@twenty_times
async def test_waits_until_it_is_killed(number: int) -> None:
    async with lifeboat_nats.drill(nodes=1, streams=[ORDERS]) as drill:
        await place_orders(drill, 3)
        Path("started", str(number)).touch()
        await drill.run_for("5m")
