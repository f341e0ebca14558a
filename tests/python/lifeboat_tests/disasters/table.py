"""Parses the last table of the tally in the output of `triage --apply`."""

import re
from dataclasses import dataclass, field

HEADER = re.compile(r"^stream +came back +kept  still missing\n", re.MULTILINE)
# A further place with missing messages has an indented line of its own.
LINE = re.compile(r"(?:shop/(\S+) +(\d+|\?) +(\d+|\?)| +)  (\S.*)")
AMOUNT = re.compile(r"(\d+)(?: to (\d+))?, which (?!no source)")
DESTROYED = re.compile(r"(\d+), which no source has")


@dataclass(frozen=True)
class Bounds:
    least: int
    most: int

    def __contains__(self, number: int) -> bool:
        return self.least <= number <= self.most

    @property
    def is_exact(self) -> bool:
        return self.least == self.most

    def __str__(self) -> str:
        return str(self.least) if self.is_exact else f"{self.least} to {self.most}"


@dataclass
class Row:
    # None if the stream could not be counted.
    came_back: int | None
    kept: int | None
    lacks: list[str] = field(default_factory=list)

    @property
    def destroyed(self) -> int:
        return sum(int(found[1]) for found in map(DESTROYED.match, self.lacks) if found)

    @property
    def missing(self) -> Bounds:
        """Sums up the messages that a source has."""
        amounts = [found for text in self.lacks if (found := AMOUNT.match(text))]
        return Bounds(
            sum(int(amount[1]) for amount in amounts),
            sum(int(amount[2] or amount[1]) for amount in amounts),
        )


def parse_table(summary: str) -> dict[str, Row]:
    rows: dict[str, Row] = {}
    _, *tables = HEADER.split(summary)
    for line in tables[-1].splitlines() if tables else []:
        if not (cells := LINE.fullmatch(line)):
            break
        stream, came_back, kept, lack = cells.groups()
        if stream:
            row = rows[stream] = Row(parse_figure(came_back), parse_figure(kept))
        row.lacks.append(lack)
    return rows


def parse_figure(cell: str) -> int | None:
    return None if cell == "?" else int(cell)
