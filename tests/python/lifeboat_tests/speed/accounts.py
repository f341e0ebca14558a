"""What the account holds while its commands are timed, and what goes wrong in it."""

import asyncio
import os
from dataclasses import dataclass

from lifeboat_tests.support.plain import Plain

MESSAGE_BYTES = 700
SUBJECTS = 100


@dataclass(frozen=True)
class Size:
    name: str
    messages: int
    streams: int
    keys: int
    objects: int


SIZES = [
    Size("small", messages=3000, streams=15, keys=700, objects=70),
    Size("large", messages=300_000, streams=150, keys=30_000, objects=1500),
]


async def publish(account: Plain, prefix: str, count: int, subjects: int) -> None:
    """Half of each message can be compressed."""
    for number in range(count):
        subject = f"{prefix}.{number % subjects}"
        payload = os.urandom(MESSAGE_BYTES // 2).ljust(MESSAGE_BYTES)
        # Servers drop messages that arrive faster than they can store them.
        if number % 1000 == 999 or number == count - 1:
            await account.client.request(subject, payload, 60)
        else:
            await account.client.publish(subject, payload)


async def add_large_stream(account: Plain, size: Size) -> None:
    await account.create("S0")
    await account.add_consumer("S0", "worker")
    await publish(account, "S0", size.messages, SUBJECTS)


async def add_small_streams(account: Plain, size: Size) -> None:
    for number in range(size.streams):
        await account.create(f"S{number}")
        await account.add_consumer(f"S{number}", "worker")
        await publish(account, f"S{number}", 30, SUBJECTS)


async def add_keys(account: Plain, size: Size) -> None:
    await account.client.jetstream().create_key_value(bucket="shop")
    await publish(account, "$KV.shop", size.keys, size.keys)


async def add_objects(account: Plain, size: Size) -> None:
    store = await account.client.jetstream().create_object_store("files")
    for number in range(size.objects):
        await store.put(str(number), os.urandom(MESSAGE_BYTES))


async def change_nothing(_account: Plain) -> None:
    pass


async def request_for_each_stream(account: Plain, call: str) -> None:
    for stream in await account.streams():
        await account.client.request(f"$JS.API.STREAM.{call}.{stream}", b"", 60)


async def delete_streams(account: Plain) -> None:
    await request_for_each_stream(account, "DELETE")
    # The server removes their files in the background.
    await asyncio.sleep(0.1)


async def purge_streams(account: Plain) -> None:
    await request_for_each_stream(account, "PURGE")


async def delete_consumer(account: Plain) -> None:
    await account.api("CONSUMER.DELETE.S0.worker")
