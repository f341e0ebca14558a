"""What operators and applications do to a healthy system. None of it loses data."""

import asyncio

from lifeboat_tests.months.shop import SECOND, Shop, in_seconds
from lifeboat_tests.support.plain import until

#: The field of each stream that is raised, and by how much. A lowered limit loses data.
LIMITS = {
    "TICKS": ("max_age", 58 * SECOND),
    "RING": ("max_msgs", 5),
    "SIZED": ("max_bytes", 1000),
    "KV_config": ("max_msgs_per_subject", 1),
}


async def update(shop: Shop, stream: str, **changes: object) -> None:
    config = (await shop.client.api(f"STREAM.INFO.{stream}"))["config"]
    await shop.client.api(f"STREAM.UPDATE.{stream}", config | changes)


async def raise_limits(shop: Shop) -> None:
    # These expire during the edit, on each replica by its own timer.
    for _ in range(50):
        await shop.client.client.publish("TICKS.now", b"tick")
        await asyncio.sleep(0.01)
    await asyncio.sleep(1.7)
    for stream, (field, increase) in LIMITS.items():
        config = (await shop.client.api(f"STREAM.INFO.{stream}"))["config"]
        await update(shop, stream, **{field: config[field] + increase})


async def compact(shop: Shop) -> None:
    async def probe() -> None:
        for name in ("carts", "config"):
            bucket = await shop.client.client.jetstream().key_value(name)
            await bucket.purge_deletes(olderthan=shop.random.choice([-1, 5]))

    await until(probe)


async def exchange_consumers(shop: Shop) -> None:
    """The deletion of a consumer without `inactive_threshold` needs a confirmation."""
    for stream in ("ORDERS", "MAILS"):
        if not await shop.client.api(f"CONSUMER.DELETE.{stream}.guest"):
            await shop.add_consumer(stream, "guest", inactive_threshold=3600 * SECOND)
            await shop.consume(stream, "guest")
    await shop.add_consumer("RING", f"reader{next(shop.numbers)}")


async def pause_consumer(shop: Shop) -> None:
    if shop.site.has_version("2.11.11"):
        await shop.client.api(
            "CONSUMER.PAUSE.JOBS.worker", {"pause_until": in_seconds(6)}
        )


async def reset_consumers(shop: Shop) -> None:
    if shop.site.has_version("2.14.6"):
        floor = (await shop.client.api("CONSUMER.INFO.ORDERS.billing"))["ack_floor"]
        await shop.client.api(
            "CONSUMER.RESET.ORDERS.billing", {"seq": floor["stream_seq"] // 2 + 2}
        )
        # The reset of a worker with few deliveries looks like a purge of its queue.
        worker = await shop.client.api("CONSUMER.INFO.JOBS.worker")
        if worker["delivered"]["consumer_seq"] > 80:
            await shop.client.api("CONSUMER.RESET.JOBS.worker")


async def scale(shop: Shop) -> None:
    stream = shop.random.choice(shop.streams)
    for replicas in (1, 3):
        await update(shop, stream, num_replicas=replicas)
        if replicas == 3 and stream in ("ARCHIVE", "TOTAL"):
            # A mirror or source that was scaled up can stop copying until an election.
            await asyncio.sleep(3)
            await shop.client.api(f"STREAM.LEADER.STEPDOWN.{stream}")
        await shop.site.settle()
        await asyncio.sleep(2)


async def elect(shop: Shop) -> None:
    for stream in ["TICKS", *shop.random.sample(shop.streams, 3)]:
        await shop.client.api(f"STREAM.LEADER.STEPDOWN.{stream}")
    await shop.client.api("CONSUMER.LEADER.STEPDOWN.JOBS.worker")


async def restart(shop: Shop) -> None:
    await shop.site.restart(shop.random.choice(shop.site.nodes))


async def upgrade(shop: Shop) -> None:
    await shop.site.upgrade()


#: One for each day.
MONTH = [
    *[raise_limits, elect] * 6,
    *[compact, exchange_consumers] * 4,
    *[pause_consumer, reset_consumers, restart] * 2,
    *[scale] * 3,
    upgrade,
]
