"""Runs one service: `python -m lifeboat_tests.bugs.services NAME [fixed]`.

Each has the mistake of a published bug, as its report describes it. Where the report
names no cause, the service has a usual one for that symptom.
"""

import asyncio
import contextlib
import json
import signal
import sys
from pathlib import Path

from nats.aio.msg import Msg
from nats.js.api import ConsumerConfig

from lifeboat_tests.bugs import errors  # noqa: F401 (it adds its services)
from lifeboat_tests.bugs.shop import (
    ERRORS,
    NATS_ERRORS,
    RETRY_DELAY,
    SERVICES,
    Shop,
    Work,
    bill,
    bill_message,
    finish,
    order_of,
    service,
)

# In seconds. Such a worker is busy at most moments of a drill, and gets fewer orders.
SLOW_WORK = 0.25
SLOW_START = 4

MAX_DELIVER = 4


@service
async def acknowledges_on_hand_over(shop: Shop) -> None:
    async for message in shop.messages():
        if shop.is_fixed:
            await finish(message, bill_message)
            continue
        with contextlib.suppress(*ERRORS):
            await message.ack()
            await bill_message(message)


@service
async def backoff_cuts_deadline(shop: Shop) -> None:
    async def handle(message: Msg) -> None:
        await finish(message, bill_message)

    config = ConsumerConfig(ack_wait=6, max_ack_pending=1)
    if not shop.is_fixed:
        config.backoff, config.max_deliver = [1, 5], 10
    await shop.js.subscribe(
        "orders.>", "billing", handle, config=config, manual_ack=True
    )
    await asyncio.Future()


@service
async def acknowledges_buffered_messages(shop: Shop) -> None:
    buffer: list[Msg] = []

    async def flush() -> None:
        while True:
            await asyncio.sleep(0.5)
            batch = list(buffer)
            if not batch:
                continue
            if shop.is_fixed:
                buffer.clear()
                await write_batch(batch)
                continue
            with contextlib.suppress(OSError):
                await bill(*map(order_of, batch))
                del buffer[: len(batch)]

    async def collect() -> None:
        async for batch in shop.batches(20, ack_wait=5, max_ack_pending=100):
            buffer.extend(batch)
            for message in [] if shop.is_fixed else batch:
                await message.ack()

    await asyncio.gather(flush(), collect())


async def write_batch(batch: list[Msg]) -> None:
    """After an error, it tries each message alone."""
    try:
        await bill(*map(order_of, batch))
        for message in batch:
            await message.ack()
    except ERRORS:
        await asyncio.gather(*(finish(message, bill_message) for message in batch))


@service
async def reads_abandoned_connection(shop: Shop) -> None:
    if not shop.is_fixed:
        await shop.client.close()
        shop = await Shop.open(is_fixed=False, attempts=5)
    await shop.work()


@service
async def acknowledges_before_sink(shop: Shop) -> None:
    async for batch in shop.batches(20, ack_wait=5):
        if shop.is_fixed:
            await write_batch(batch)
            continue
        with contextlib.suppress(*ERRORS):
            for message in batch:
                await message.ack()
            await bill(*map(order_of, batch))


@service
async def acts_in_background(shop: Shop) -> None:
    actions: list[asyncio.Task[None]] = []

    async def act(message: Msg) -> None:
        await asyncio.sleep(0.02)
        await bill_message(message)

    async def start(message: Msg) -> None:
        actions.append(asyncio.create_task(act(message)))

    await shop.work(act if shop.is_fixed else start)


@service
async def forgets_dead_letters(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        try:
            await bill_message(message)
        except OSError:
            if not shop.is_fixed or message.metadata.num_delivered < MAX_DELIVER:
                raise
            await shop.js.publish("dead.orders", message.data)

    await shop.js.add_stream(name="DEAD", subjects=["dead.>"])
    await shop.work(work, max_deliver=MAX_DELIVER)


@service
async def scaler_ignores_redeliveries(shop: Shop) -> None:
    orders = await shop.subscribe()
    while True:
        with contextlib.suppress(*NATS_ERRORS):
            info = await shop.client.jetstream(timeout=1).consumer_info(
                "ORDERS", "billing"
            )
            if info.num_pending or (shop.is_fixed and info.num_ack_pending):
                for message in await orders.fetch(1, 1):
                    await finish(message, bill_message)
                continue
        await asyncio.sleep(0.05)


@service
async def stops_pulling_after_deployment(shop: Shop) -> None:
    worker = asyncio.create_task(shop.work())
    is_stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, is_stopped.set)
    await is_stopped.wait()
    # nats-py can swallow a cancellation while it flushes.
    while worker.cancel():
        await asyncio.sleep(0.01)
    if not shop.is_fixed:
        await shop.js.delete_consumer("ORDERS", "billing")
    await shop.client.close()


@service
async def keeps_stale_cache(shop: Shop) -> None:
    bucket = await shop.js.create_key_value(bucket="settings", replicas=3)
    while True:
        reconnects = shop.client.stats["reconnects"]
        with contextlib.suppress(*ERRORS):
            watcher = await bucket.watchall()
            while shop.client.stats["reconnects"] == reconnects:
                with contextlib.suppress(TimeoutError):
                    if entry := await watcher.updates(RETRY_DELAY):  # type: ignore[no-untyped-call]
                        await bill(entry.key)
        if not shop.is_fixed:
            await asyncio.Future()
        await asyncio.sleep(RETRY_DELAY)


@service
async def never_acknowledges(shop: Shop) -> None:
    async for message in shop.messages():
        await (
            finish(message, bill_message) if shop.is_fixed else bill_message(message)
        )


@service
async def repeats_batch_after_restart(shop: Shop) -> None:
    async def append(message: Msg) -> None:
        await bill(order_of(message), method="PUT" if shop.is_fixed else "POST")

    async for batch in shop.batches(3):
        for message in batch:
            await finish(message, append)


@service
async def exits_after_failed_publish(shop: Shop) -> None:
    async for message in shop.messages():
        if shop.is_fixed:
            await finish(message, shop.invoice)
            continue
        try:
            await shop.invoice(message)
        finally:
            await message.ack_sync()


@service
async def forgets_failed_publish(shop: Shop) -> None:
    async def try_invoice(message: Msg) -> None:
        try:
            await shop.invoice(message)
        except NATS_ERRORS as error:
            print("no invoice:", repr(error))

    await shop.work(shop.invoice if shop.is_fixed else try_invoice)


async def bill_slowly(message: Msg) -> None:
    await asyncio.sleep(SLOW_WORK)
    await bill_message(message)


async def pull_without_renewal(shop: Shop, work: Work) -> None:
    await shop.subscribe()
    inbox = await shop.client.subscribe(shop.client.new_inbox())
    request = json.dumps({"batch": 1, "expires": 10**9 if shop.is_fixed else 0})
    while True:
        with contextlib.suppress(*NATS_ERRORS):
            subject = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.billing"
            await shop.client.publish(subject, request.encode(), inbox.subject)
            message = await inbox.next_msg(1.5 if shop.is_fixed else None)
            if message.data:
                await finish(message, work)


@service
async def never_renews_pull(shop: Shop) -> None:
    await pull_without_renewal(shop, bill_message)


@service
async def slow_worker_never_renews_pull(shop: Shop) -> None:
    await pull_without_renewal(shop, bill_slowly)


@service
async def prefetches_too_much(shop: Shop) -> None:
    async def handle(message: Msg) -> None:
        await finish(message, bill_message)

    config = ConsumerConfig(ack_wait=2, max_ack_pending=2 if shop.is_fixed else 1000)
    await shop.js.subscribe(
        "orders.>", "billing", handle, config=config, manual_ack=True
    )
    await asyncio.Future()


@service
async def fetches_too_much(shop: Shop) -> None:
    async for batch in shop.batches(10 if shop.is_fixed else 100):
        for message in batch:
            await finish(message, bill_message)


@service
async def slow_worker_fetches_too_much(shop: Shop) -> None:
    await asyncio.sleep(SLOW_START)
    async for batch in shop.batches(3 if shop.is_fixed else 100):
        for message in batch:
            await finish(message, bill_slowly)


@service
async def checks_before_it_writes(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        order = order_of(message)
        await bill()
        is_new = order not in Path("bills.txt").read_text()
        await bill()
        if is_new:
            await bill(order, method="PUT" if shop.is_fixed else "POST")

    await shop.work(work)


@service
async def fails_whole_batch(shop: Shop) -> None:
    async for batch in shop.batches(20, max_deliver=3):
        if shop.is_fixed:
            await write_batch(batch)
        else:
            await finish_together(batch)
        await asyncio.sleep(2 * RETRY_DELAY)


async def finish_together(batch: list[Msg]) -> None:
    try:
        await bill(*map(order_of, batch))
    except OSError:
        await asyncio.gather(*(message.nak() for message in batch))
    else:
        await asyncio.gather(*(message.ack() for message in batch))


@service
async def terminates_after_an_error(shop: Shop) -> None:
    async for message in shop.messages():
        try:
            await bill_message(message)
        except OSError:
            await (message.nak(RETRY_DELAY) if shop.is_fixed else message.term())
        else:
            await message.ack()


@service
async def retries_for_ever(shop: Shop) -> None:
    async def insist(message: Msg) -> None:
        while True:
            with contextlib.suppress(OSError):
                return await bill_message(message)
            await asyncio.sleep(RETRY_DELAY)

    await shop.work(bill_message if shop.is_fixed else insist)


@service
async def acknowledges_before_publish(shop: Shop) -> None:
    async def acknowledge_first(message: Msg) -> None:
        await message.ack_sync()
        await shop.invoice(message)

    await shop.work(shop.invoice if shop.is_fixed else acknowledge_first)


@service
async def sends_no_progress(shop: Shop) -> None:
    async def work(message: Msg) -> None:
        job = asyncio.create_task(bill(order_of(message), method="POST"))
        while shop.is_fixed and (await asyncio.wait([job], timeout=0.5))[1]:
            await message.in_progress()
        await job

    await shop.work(work)


@service
async def reorders_after_failure(shop: Shop) -> None:
    await shop.work(max_ack_pending=1 if shop.is_fixed else 100)


@service
async def keeps_deleted_consumer(shop: Shop) -> None:
    orders = await shop.subscribe()
    while True:
        try:
            for message in await orders.fetch(1, 1):
                await finish(message, bill_message)
        except NATS_ERRORS:
            await asyncio.sleep(RETRY_DELAY)
            if shop.is_fixed:
                orders = await shop.subscribe()


async def main() -> None:
    await SERVICES[sys.argv[1]](await Shop.open(is_fixed=sys.argv[2:] == ["fixed"]))


if __name__ == "__main__":
    asyncio.run(main())
