"""What a drill adds to the failure of a test."""

import asyncio
from collections import deque
from pathlib import Path

from ._results import Result

INTERRUPTIONS = (asyncio.CancelledError, GeneratorExit, KeyboardInterrupt, SystemExit)
LOG_LEVELS = ("[WRN]", "[ERR]", "[FTL]")
LOG_LINES = 5
# Every server of a drill logs this.
HARMLESS = "Plaintext passwords"


def is_failure(exception: BaseException) -> bool:
    """`pytest.fail` raises no `Exception`, so this lists the other cases."""
    return not isinstance(exception, INTERRUPTIONS)


def describe(result: Result) -> str:
    logs = map(describe_log, sorted(result.artifacts.glob("nodes/**/*.log")))
    return "\n".join([f"Lifeboat has checked the drill:\n{result}", *logs])


def describe_log(path: Path) -> str:
    """Returns the path, and the last warnings."""
    with path.open(errors="replace") as log:
        warnings = (line for line in log if any(level in line for level in LOG_LEVELS))
        last = deque((line for line in warnings if HARMLESS not in line), LOG_LINES)
    return "\n  ".join([f"log: {path}", *map(str.rstrip, last)])
