"""Draws a system, and what happens to each of its servers."""

from __future__ import annotations

import random
from dataclasses import dataclass
from enum import Enum


class Fate(Enum):
    WORKING = "working"
    STOPPED = "stopped"
    # Paused until the operator looks at it.
    SLOW = "slow"
    LOST = "lost"
    # Lost, and started again under its name with an empty disk.
    EMPTY = "empty"
    FULL = "full"


WEIGHTS = dict(zip(Fate, (8, 2, 1, 5, 2, 1)))
# Six servers are two regions of three.
SIZES = (1, 3, 3, 3, 5, 5, 6, 6)


@dataclass(frozen=True)
class Disaster:
    fates: tuple[Fate, ...]
    has_backup: bool

    @classmethod
    def parse(cls, text: str) -> Disaster:
        """Reads a text such as `working,lost,empty` or `lost,no-backup`."""
        words = text.split(",")
        fates = tuple(Fate(word) for word in words if word != "no-backup")
        return cls(fates, "no-backup" not in words)

    @classmethod
    def draw(cls, seed: int, number: int) -> Disaster:
        rng = random.Random(f"{seed} {number}")
        size = rng.choice(SIZES)
        fates = [Fate.WORKING] * size
        if size == 6 and rng.random() < 0.4:
            fates[3:] = [rng.choice([Fate.LOST, Fate.STOPPED, Fate.EMPTY])] * 3
        while set(fates) == {Fate.WORKING}:
            fates = rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=size)
        return cls(tuple(fates), has_backup=rng.random() < 0.75)

    def __str__(self) -> str:
        fates = ",".join(fate.value for fate in self.fates)
        return fates if self.has_backup else f"{fates},no-backup"
