"""One server, a stream that the client has created, and that client."""

import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import lifeboat_nats
import nats
from lifeboat_nats import Drill
from nats.aio.client import Client
from nats.js import JetStreamContext
from nats.js.api import ConsumerConfig

PATIENCE = 30
# For a response that a fault drops.
TIMEOUT = 0.3


@dataclass
class Shop:
    drill: Drill
    client: Client
    js: JetStreamContext

    async def place(self, *orders: str) -> None:
        for order in orders:
            await self.js.publish("orders.new", order.encode())

    async def place_in_vain(self, order: str, **headers: str) -> None:
        with contextlib.suppress(TimeoutError):
            await self.js.publish(
                "orders.new", order.encode(), TIMEOUT, headers=headers or None
            )
            raise AssertionError(f"{order} was acknowledged")

    async def subscribe(
        self, name: str = "billing", **config: Any
    ) -> JetStreamContext.PullSubscription:
        return await self.js.pull_subscribe(
            "orders.>", name, "ORDERS", ConsumerConfig(**config)
        )

    async def stored(self) -> int:
        return (await self.js.stream_info("ORDERS")).state.messages

    async def expect(self, verdict: str, text: str = "", **counts: int) -> None:
        """Closes the client, so that the drill waits for no worker."""
        await self.client.flush()
        await self.client.close()
        result = await self.drill.finish(check=False)
        found = {name: result.json["delivery"][name] for name in counts}
        assert (result.result, found) == (verdict, counts), str(result)
        assert text in str(result), str(result)


@contextlib.asynccontextmanager
async def open_shop(
    delivery: str | None = "exactly-once", **stream: Any
) -> AsyncIterator[Shop]:
    # Many tests are about deliveries, and report no work.
    expect = {"delivery": delivery, "unchecked": "anything"}
    async with lifeboat_nats.drill(nodes=1, expect=expect) as drill:
        client = await nats.connect(
            drill.url, reconnect_time_wait=0.1, max_reconnect_attempts=-1
        )
        async with client:
            js = client.jetstream(timeout=PATIENCE)
            await js.add_stream(name="ORDERS", subjects=["orders.>"], **stream)
            yield Shop(drill, client, js)
