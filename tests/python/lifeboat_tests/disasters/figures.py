"""Compares the figures `came back` and `kept` of the tally with the ledger."""

import math
from collections.abc import Iterator
from dataclasses import dataclass

from lifeboat_tests.disasters.clients import Message
from lifeboat_tests.disasters.ledger import MIRROR, Ledger
from lifeboat_tests.disasters.table import Bounds, Row
from lifeboat_tests.disasters.transcript import Period
from lifeboat_tests.disasters.witness import Sighting


@dataclass
class Figures:
    came_back: Bounds
    total: Bounds

    def __str__(self) -> str:
        return f"{self.came_back} came back, {self.total} in all"

    def compare(self, row: Row) -> Iterator[str]:
        if row.came_back is None or row.kept is None:
            yield f"is not counted: {row.lacks[0]}"
        elif row.came_back not in self.came_back:
            yield f"{row.came_back} came back in the table, {self.came_back} in the ledger"
        elif row.came_back + row.kept not in self.total:
            least, most = self.total.least, self.total.most
            kept = Bounds(least - row.came_back, most - row.came_back)
            yield f"{row.kept} are kept in the table, {kept} in the ledger"


@dataclass
class Count:
    """What the test knows about a stream that the tally has counted."""

    ledger: Ledger
    stream: str
    # What the stream has after the recovery, in its order.
    messages: list[Message]
    sightings: list[Sighting]
    is_restored: bool
    period: Period

    def figures(self) -> Figures:
        if self.stream == MIRROR:
            return self.figures_of_mirror()
        came_back = sum(map(self.was_lacking, self.messages))
        total = Bounds(self.count_acknowledged(), len(self.stored_in_time()))
        return Figures(Bounds(came_back, came_back), total)

    def figures_of_mirror(self) -> Figures:
        """A mirror can lag or catch up, so only what it lacked at its restore is certain."""
        messages = self.stored_in_time()
        older = {m.id for m in messages if self.is_from_before_failure(m)}
        least = len(older - self.sightings[-1].ids) if self.is_restored else 0
        first_look = self.sightings[0].time if self.sightings else self.ledger.failed_at
        lost = {m.id for m in messages if m.stored_at < first_look}
        lost -= self.ledger.on_disks[MIRROR]
        most = sum(m.id in lost or self.was_lacking(m) for m in messages)
        return Figures(Bounds(least, most), Bounds(len(older), len(messages)))

    def is_from_before_failure(self, message: Message) -> bool:
        return self.ledger.entries[message.id].sent_at < self.ledger.failed_at

    def was_lacking(self, message: Message) -> bool:
        """A republished message has a new time, but its acknowledgement is older."""
        existed_at = min(message.stored_at, self.acknowledged_at(message))
        return any(
            existed_at < sighting.time and message.id not in sighting.ids
            for sighting in self.sightings
        )

    def acknowledged_at(self, message: Message) -> float:
        entry = self.ledger.entries.get(message.id)
        return entry.acknowledged_at if entry else math.inf

    def count_acknowledged(self) -> int:
        """Counts up to the last message that was acknowledged before the tally."""
        counts = (
            count
            for count, message in enumerate(self.messages, 1)
            if self.acknowledged_at(message) < self.period.start
        )
        return max(counts, default=0)

    def stored_in_time(self) -> list[Message]:
        return [m for m in self.messages if m.stored_at < self.period.end]
