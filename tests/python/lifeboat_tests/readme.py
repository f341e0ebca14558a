"""Compares the output that the README shows with the real one."""

import re

from lifeboat_tests.paths import ROOT


def without_figures(line: str) -> str:
    """A figure is a word with a digit, such as a count, a time or an ID."""
    return " ".join(re.sub(r"\S*\d\S*", "#", line).split())


def expect_shown(beginning: str, output: str) -> None:
    """Checks that the output has each line of the block with this beginning."""
    blocks = (ROOT / "README.md").read_text().split("```text\n")
    [block] = [block for block in blocks if block.startswith(beginning)]
    printed = without_figures(output.replace("\r", ""))
    for line in block.split("```")[0].splitlines():
        assert without_figures(line) in printed, f"no line {line!r} in:\n{output}"
