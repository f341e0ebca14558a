"""The faults of a service that the drill starts, with orders that the test publishes."""

import json
import sys
from pathlib import Path

import lifeboat_nats
import nats
import pytest

from lifeboat_tests.bugs.bills import serve_bills
from lifeboat_tests.service.small_shop import PATIENCE


async def run(service: str, fault: str, path: Path) -> lifeboat_nats.Result:
    with serve_bills(path / "bills.txt") as bills:
        app = {
            "name": "worker",
            "command": f"{sys.executable} -m lifeboat_tests.bugs.services {service}",
            "dependencies": {"BILLS": bills.address},
        }
        expect = {"delivery": "exactly-once"}
        async with lifeboat_nats.drill(expect=expect, scenario={"app": [app]}) as drill:
            await drill.wait_consumed()
            async with await nats.connect(drill.url) as client, drill.during(fault):
                for number in range(20):
                    order = json.dumps({"order": f"order-{number}"}).encode()
                    await client.jetstream().publish("orders.new", order, PATIENCE)
            await drill.wait_consumed()
            if fault != "crash-after-publish":
                await drill.processed(list(bills.orders))
            return await drill.finish(check=False)


@pytest.mark.parametrize("fault", lifeboat_nats.SERVICE_FAULTS)
async def test_correct_service_passes(fault: str, tmp_path: Path) -> None:
    publishes = fault == "crash-after-publish"
    name = "forgets-failed-publish" if publishes else "acknowledges-on-hand-over"
    result = await run(f"{name} fixed", fault, tmp_path)
    assert result.passed, str(result)


async def test_failure_has_the_cause_and_one_story(tmp_path: Path) -> None:
    result = await run("acknowledges-on-hand-over", "crash-before-call", tmp_path)
    cause, *story, artifacts = str(result).splitlines()
    assert "acknowledged it before the work" in cause
    assert story[-1].endswith("worker 1 was killed"), story
    assert artifacts.startswith("artifacts: ")
