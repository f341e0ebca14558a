"""Times the Python service of `examples/billing` under the standard faults.

For each fault of the client on one node, it separates the service's time from the rest.
Then the whole list runs on three nodes.
"""

import argparse
import asyncio
import logging
import os
import runpy
import statistics
import time
from dataclasses import dataclass

import lifeboat_nats
from lifeboat_nats import FAULTS

from lifeboat_tests.paths import ROOT, find_lifeboat

ORDERS = 100
CLIENT_FAULTS = FAULTS[: FAULTS.index("killed-leader")]
run_shop = runpy.run_path(str(ROOT / "examples/billing/python/shop.py"))["run_shop"]


@dataclass(frozen=True)
class Timing:
    whole_test: float
    # From the first order until the last bill, with the client's own timeouts.
    service: float


async def measure(fault: str, nodes: int) -> Timing:
    started = time.monotonic()
    expect = {"delivery": "exactly-once"}
    async with lifeboat_nats.drill(nodes=nodes, expect=expect) as drill:
        async with run_shop(drill.url, nodes) as shop:
            async with drill.during(fault):
                first_order = time.monotonic()
                await shop.take_orders(ORDERS)
                while len(shop.bills) < ORDERS:
                    await asyncio.sleep(0.005)
                service = time.monotonic() - first_order
            await drill.wait_consumed()
        await drill.processed(shop.billed_orders())
    return Timing(time.monotonic() - started, service)


async def run(rounds: int) -> None:
    for fault in CLIENT_FAULTS:
        timings = [await measure(fault, nodes=1) for _ in range(rounds)]
        service = statistics.median(timing.service for timing in timings)
        rest = statistics.median(
            timing.whole_test - timing.service for timing in timings
        )
        print(f"{fault:28} service {service:.2f} s, Lifeboat {rest:.2f} s", flush=True)
    seconds = {fault: (await measure(fault, nodes=3)).whole_test for fault in FAULTS}
    parts = ", ".join(f"{fault} {duration:.1f}" for fault, duration in seconds.items())
    print(f"all faults on three nodes: {sum(seconds.values()):.0f} s ({parts})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    os.environ["LIFEBOAT"] = find_lifeboat()
    # nats.py logs each lost connection.
    logging.disable(logging.ERROR)
    asyncio.run(run(parser.parse_args().rounds))


if __name__ == "__main__":
    main()
