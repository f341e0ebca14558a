"""Draws a system, and what happens to each of its servers."""

import random
from dataclasses import dataclass, replace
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
    # Like EMPTY, but started at once, before the other servers notice the loss.
    WIPED = "wiped"


WEIGHTS = dict(zip(Fate, (8, 2, 1, 5, 2, 1, 2)))
# Six servers are two regions of three.
SIZES = (1, 3, 3, 3, 5, 5, 6, 6)
FATES_OF_REGION = (Fate.LOST, Fate.STOPPED, Fate.EMPTY, Fate.WIPED)


@dataclass(frozen=True)
class Disaster:
    fates: tuple[Fate, ...]
    has_backup: bool
    # Draws the further streams and the changes. Without it, the account has neither.
    account_seed: int | None = None

    @classmethod
    def parse(cls, text: str) -> Disaster:
        """Reads a text such as `working,lost,empty` or `lost,no-backup,account=7`."""
        text, _, seed = text.partition(",account=")
        words = text.split(",")
        fates = tuple(Fate(word) for word in words if word != "no-backup")
        return cls(fates, "no-backup" not in words, int(seed) if seed else None)

    @classmethod
    def draw(cls, seed: int, number: int) -> Disaster:
        rng = random.Random(f"{seed} {number}")
        size = rng.choice(SIZES)
        fates = [Fate.WORKING] * size
        if size == 6 and rng.random() < 0.4:
            fates[3:] = [rng.choice(FATES_OF_REGION)] * 3
        while set(fates) == {Fate.WORKING}:
            fates = rng.choices(list(WEIGHTS), list(WEIGHTS.values()), k=size)
        has_backup = rng.random() < 0.75
        return cls(tuple(fates), has_backup, account_seed=rng.randrange(1000))

    def with_account(self, seed: int) -> Disaster:
        """Keeps a seed that the text has named."""
        return replace(self, account_seed=seed) if self.account_seed is None else self

    def __str__(self) -> str:
        words = [fate.value for fate in self.fates]
        if not self.has_backup:
            words.append("no-backup")
        if self.account_seed is not None:
            words.append(f"account={self.account_seed}")
        return ",".join(words)
