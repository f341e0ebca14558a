"""Clients that keep publishing, whatever the plans say about streams in files."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable

from nats.errors import Error

from lifeboat_tests.disasters.ledger import BUCKET, MIRROR, OBJECTS, Ledger
from lifeboat_tests.support.plain import Plain

PAUSE_SECONDS = 3


class Publishers:
    def __init__(
        self, ledger: Ledger, login: Callable[[], Awaitable[Plain | None]]
    ) -> None:
        self.ledger, self.login = ledger, login
        self.streams: set[str] = set()
        self.round = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async def keep_publishing() -> None:
            while self.streams:
                await asyncio.sleep(PAUSE_SECONDS)
                await self.publish_round()

        self.streams = set(self.ledger.streams) - {MIRROR, OBJECTS}
        await self.publish_round()
        task = asyncio.create_task(keep_publishing())
        try:
            yield
        finally:
            self.streams.clear()
            await task

    async def stop_for_memory(self) -> None:
        async with self.round:
            self.streams = {stream for stream in self.streams if "memory" not in stream}

    async def publish_round(self) -> None:
        async with self.round:
            if shop := await self.login():
                await asyncio.gather(*(self.publish(shop, s) for s in self.streams))
                await shop.client.close()

    async def publish(self, shop: Plain, stream: str) -> None:
        """Tries once. A message without an acknowledgement can be stored."""
        entry = self.ledger.add(stream)
        subject = f"$KV.carts.{entry.id}" if stream == BUCKET else f"{stream}.x"
        with contextlib.suppress(Error):
            response = await shop.client.request(subject, entry.id.encode(), 1)
            if "error" not in json.loads(response.data):
                entry.acknowledge()
