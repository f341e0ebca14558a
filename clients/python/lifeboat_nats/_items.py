"""Encodes the payloads or IDs that a test reports."""

import base64
from collections.abc import Iterable, Mapping
from uuid import UUID

Item = bytes | str | int | UUID
"""The exact payload of a message, or an ID that its payload or headers contain."""

# A request has at most 1 MiB.
BATCH_BYTES = 512 << 10
# The quotes and the separator.
OVERHEAD_BYTES = 4


def batches(items: Iterable[Item]) -> list[list[str]]:
    """Returns one batch even without items, because "nothing" is a report too."""
    if isinstance(items, (bytes, str, Mapping)):
        raise TypeError(
            f"expected a list with one item for each time, not {type(items).__name__}"
        )
    result: list[list[str]] = [[]]
    size = 0
    for text in map(encode, items):
        if size + len(text) > BATCH_BYTES:
            result.append([])
            size = 0
        result[-1].append(text)
        size += len(text) + OVERHEAD_BYTES
    return result


def encode(item: object) -> str:
    if isinstance(item, (str, int, UUID)):
        item = str(item).encode()
    if not isinstance(item, (bytes, bytearray, memoryview)):
        raise TypeError(
            "expected the exact payload or the Nats-Msg-Id of a message, "
            f"not {type(item).__name__}"
        )
    return base64.b64encode(item).decode()
