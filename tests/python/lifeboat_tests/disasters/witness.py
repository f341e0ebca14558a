"""Finds out what each stream lacked before the recovery repaired it."""

import asyncio
import contextlib
import math
import re
import time
from dataclasses import dataclass
from datetime import datetime

from lifeboat_tests.disasters.clients import read_messages
from lifeboat_tests.disasters.ledger import MIRROR
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.support.plain import Plain

READ_SECONDS = 5
RESTORE = re.compile(r"(\S+ \S+) \[INF\] Starting restore for stream 'shop > (\S+)'")


@dataclass(frozen=True)
class Sighting:
    """The messages of a stream at one time. An absent stream has none."""

    time: float
    ids: set[str]


class Witness:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.sightings: dict[str, list[Sighting]] = {}

    async def look(self) -> None:
        """Reads all streams, while the command waits for permission to repair some."""
        async with self.site.publishers.round:
            shop = await self.site.login("shop")
            streams = self.site.ledger.streams
            others = (stream for stream in streams if stream != MIRROR)
            await asyncio.gather(*(self.look_at(shop, stream) for stream in others))
            # The mirror comes last, because it can catch up at any time.
            if MIRROR in streams:
                await self.look_at(shop, MIRROR)
            await shop.client.close()

    async def look_at(self, shop: Plain, stream: str) -> None:
        """A stream without a leader does not respond."""
        with contextlib.suppress(TimeoutError):
            now = time.time()
            messages = await asyncio.wait_for(read_messages(shop, stream), READ_SECONDS)
            sighting = Sighting(now, {message.id for message in messages})
            self.sightings.setdefault(stream, []).append(sighting)

    async def wait_for_restore(self, seconds: float) -> None:
        """Returns when the restore of a stream of the workload begins, or after that time."""
        before, deadline = self.count_restores(), time.monotonic() + seconds
        while self.count_restores() == before and time.monotonic() < deadline:
            await asyncio.sleep(0.02)

    def count_restores(self) -> int:
        logs = (server.log.read_text() for server in self.site.processes.values())
        names = (name for log in logs for _, name in RESTORE.findall(log))
        return sum(name in self.site.ledger.streams for name in names)

    def first_restore_of(self, stream: str) -> float:
        """Returns a time from the logs of the servers, or infinity."""
        logs = (server.log.read_text() for server in self.site.processes.values())
        times = (
            datetime.strptime(text, "%Y/%m/%d %H:%M:%S.%f").astimezone().timestamp()
            for log in logs
            for text, name in RESTORE.findall(log)
            if name == stream
        )
        return min(times, default=math.inf)

    def before_repair(self, stream: str) -> list[Sighting]:
        """Without a sighting, the stream had at most messages from after the failure."""
        restored_at = self.first_restore_of(stream)
        sightings = self.sightings.get(stream, [])
        earlier = [sighting for sighting in sightings if sighting.time < restored_at]
        if earlier or restored_at == math.inf:
            return earlier
        ledger = self.site.ledger
        later = (
            e.id for e in ledger.entries_of(stream) if e.sent_at > ledger.failed_at
        )
        return [Sighting(restored_at, set() if stream == MIRROR else set(later))]
