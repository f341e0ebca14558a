"""Prints the slowest tests of nextest's JUnit files: `slowest FILE ...`."""

import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

SHOWN = 30


class Timing(NamedTuple):
    seconds: float
    name: str


def read_timings(path: Path) -> list[Timing]:
    cases = ElementTree.parse(path).iter("testcase")
    return [
        Timing(float(case.attrib["time"]), f"{path.parent.name}: {case.attrib['name']}")
        for case in cases
    ]


def main() -> None:
    paths = map(Path, sys.argv[1:])
    timings = sorted((t for path in paths for t in read_timings(path)), reverse=True)
    minutes = sum(timing.seconds for timing in timings) / 60
    print(
        f"The times of {len(timings)} tests add up to {minutes:.0f} min. The slowest:"
    )
    for timing in timings[:SHOWN]:
        print(f"{timing.seconds:7.1f} s  {timing.name}")


if __name__ == "__main__":
    main()
