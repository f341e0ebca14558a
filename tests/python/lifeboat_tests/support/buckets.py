"""Reads key-value buckets with a plain client."""

import contextlib

from nats.js import JetStreamContext
from nats.js.errors import KeyNotFoundError


async def contents(js: JetStreamContext, name: str) -> dict[str, bytes | None]:
    """`KeyValue.keys` finds no keys if its consumer's report overtakes the messages."""
    bucket = await js.key_value(name)
    info = await js.stream_info(f"KV_{name}", subjects_filter=">")
    values = {}
    for subject in info.state.subjects or {}:
        key = subject.removeprefix(f"$KV.{name}.")
        with contextlib.suppress(KeyNotFoundError):
            values[key] = (await bucket.get(key)).value
    return values
