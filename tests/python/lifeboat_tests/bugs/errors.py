"""Services that mishandle an error, in ways that a single failed call does not show."""

import asyncio
import contextlib
import itertools
import time

from nats.aio.msg import Msg
from nats.js.errors import APIError

from lifeboat_tests.bugs.shop import (
    ERRORS,
    Shop,
    bill,
    bill_message,
    order_of,
    service,
)

LOOKUPS = 9
LONGER_THAN_ANY_WAIT = 600


@service
async def ignores_last_call(shop: Shop) -> None:
    """It works on ten orders at once, polls, and retries only after ten minutes."""

    async def poll() -> None:
        while True:
            with contextlib.suppress(OSError):
                await bill(method="POST")
            await asyncio.sleep(0.1)

    async def work() -> None:
        async for message in shop.messages(ack_wait=30):
            try:
                for _ in range(LOOKUPS):
                    await bill()
                with contextlib.suppress(*(() if shop.is_fixed else (OSError,))):
                    await bill_message(message)
            except OSError:
                await message.nak(LONGER_THAN_ANY_WAIT)
            else:
                await message.ack()

    await asyncio.gather(poll(), *(work() for _ in range(10)))


@service
async def ignores_error_after_retries(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        for attempt in range(5):
            with contextlib.suppress(OSError):
                return await bill_message(message)
            await asyncio.sleep(0.02 * 2**attempt)
        if shop.is_fixed:
            raise OSError("no bill")

    await shop.work(work)


@service
async def retries_without_delay(shop: Shop) -> None:
    async for message in shop.messages(max_deliver=5):
        try:
            await bill_message(message)
        except OSError:
            await message.nak(1.5 if shop.is_fixed else None)
        else:
            await message.ack()


@service
async def exits_on_malformed_message(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        if not shop.is_fixed and not message.data.endswith(b"}"):
            raise SystemExit("invalid JSON")
        await bill_message(message)

    await shop.work(work)


@service
async def exits_at_each_delivery(shop: Shop) -> None:
    """The fixed one exits too, but only at the first delivery."""
    async for message in shop.messages():
        try:
            await bill_message(message)
        except OSError:
            if not shop.is_fixed or message.metadata.num_delivered == 1:
                raise
            await message.term()
        else:
            await message.ack()


@service
async def ignores_full_stream(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        try:
            await shop.invoice(message)
        except APIError as error:
            if shop.is_fixed or error.description != "maximum messages exceeded":
                raise

    await shop.work(work)


@service
async def repeats_what_it_may_skip(shop: Shop) -> None:
    async for message in shop.messages():
        with contextlib.suppress(*ERRORS):
            if shop.is_fixed:
                await message.ack_sync()
            await bill(order_of(message), method="POST")
            await message.ack()


@service
async def publishes_for_some_orders(shop: Shop) -> None:
    needs_invoice = itertools.cycle([True, False])

    async def work(message: Msg) -> None:
        await bill_message(message)
        if next(needs_invoice):
            await shop.invoice(message)

    await shop.work(work)


@service
async def responds_instead_of_acknowledging(shop: Shop) -> None:
    async for message in shop.messages():
        await bill_message(message)
        await message.respond(b"+ACK" if shop.is_fixed else b"done")


@service
async def repeats_call_without_key(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        method = "PUT" if shop.is_fixed else "POST"
        try:
            await bill(order_of(message), method=method)
        except OSError:
            await bill(order_of(message), method=method)

    await shop.work(work)


@service
async def terminates_before_dead_letter(shop: Shop) -> None:
    await shop.js.add_stream(name="DEAD", subjects=["dead.>"])
    async for message in shop.messages():
        try:
            await bill_message(message)
        except OSError:
            steps = [message.term(), shop.js.publish("dead.orders", message.data)]
            for step in reversed(steps) if shop.is_fixed else steps:
                await step
        else:
            await message.ack()


@service
async def holds_lease_for_too_long(shop: Shop) -> None:
    """It takes a message whose lease has not expired for a repeat."""
    expiries: dict[str, float] = {}
    lease = 0.5 if shop.is_fixed else 60
    async for message in shop.messages():
        try:
            if expiries.get(order_of(message), 0) < time.monotonic():
                expiries[order_of(message)] = time.monotonic() + lease
                await bill_message(message)
        except OSError:
            await message.nak(1)
        else:
            await message.ack()
