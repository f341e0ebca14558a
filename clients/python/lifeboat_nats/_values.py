"""Writes Python values as a scenario has them."""

import math
import os
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any

Json = dict[str, Any]
Duration = float | timedelta | str
"""Seconds, a `timedelta`, or a text such as `"30s"`."""
FilePath = str | os.PathLike[str]


def duration_text(duration: Duration | None) -> str | None:
    if duration is None or isinstance(duration, str):
        return duration
    if not isinstance(duration, timedelta):
        duration = timedelta(seconds=duration)
    return f"{math.ceil(duration / timedelta(milliseconds=1))}ms"


def absolute(path: FilePath | None) -> str | None:
    """A replay starts in the artifacts, and has to find the same file."""
    return None if path is None else os.path.abspath(path)


def to_json(value: object) -> object:
    """Converts what the module `json` does not know."""
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, timedelta):
        return duration_text(value)
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Iterable) and not isinstance(value, bytes):
        return list(value)
    raise TypeError(f"a scenario can't contain a {type(value).__name__}: {value!r}")
