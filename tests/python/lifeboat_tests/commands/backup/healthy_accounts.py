"""A healthy account raises no alarm, although no option accepts anything."""

import asyncio
import itertools
import signal
from functools import partial
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers
from lifeboat_tests.support.workers import add_worker, repeat

NIGHTS = 30
KEPT_NIGHTS = 14
CHECKS = 15


async def start_clients(servers: Servers) -> list[asyncio.Task[None]]:
    """Starts busy queues, expiring messages, a bucket with deletions, and a mirror."""
    shop = await servers.login("shop")
    await shop.create("ORDERS")
    await shop.create("ORDERS_COPY", mirror={"name": "ORDERS"})
    await shop.create("EVENTS", max_age=2 * 10**9, duplicate_window=10**9)
    await shop.create("JOBS", retention="workqueue")
    await shop.create("MAILS", retention="workqueue")
    await shop.create("NOTICES", retention="interest")
    await add_worker(shop, "JOBS", output="MAILS")
    await add_worker(shop, "MAILS")
    await add_worker(shop, "NOTICES")
    carts = await shop.client.jetstream(timeout=30).create_key_value(bucket="carts")
    numbers = itertools.count()

    async def change_cart() -> None:
        number = next(numbers)
        await carts.put(f"cart{number % 40}", b"%d" % number)
        if number % 3 == 0:
            await carts.delete(f"cart{(number + 20) % 40}")
        if number % 17 == 0:
            await carts.purge(f"cart{(number + 10) % 40}")

    await shop.publish("ORDERS", 10)
    pauses = {"ORDERS": 0.1, "EVENTS": 0.02, "JOBS": 0.01, "NOTICES": 0.02}
    return [repeat(servers, 0.02, change_cart)] + [
        repeat(servers, pause, partial(shop.publish, stream, 1))
        for stream, pause in pauses.items()
    ]


@slow
async def nightly_recipe_of_a_healthy_account_raises_no_alarm(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        clients = await start_clients(servers)
        for night in range(1, NIGHTS + 1):
            day = f"2027-01-{night:02}"
            recipe = (
                f"lifeboat backup account backups/{day} --context shop",
                f"ln -sfnT {day} backups/nightly",
                "lifeboat verify backups/nightly",
                "lifeboat audit --context shop --backups backups",
                f"ls -d backups/20* | head -n -{KEPT_NIGHTS} | xargs -r rm -r",
            )
            for command in recipe:
                (await servers.run(command)).expect(0)
            if night % 10 == 0:
                await servers.expect(0, "restore test backups/nightly --max-age 26h")
        assert not any(client.done() for client in clients)


@slow
async def continuous_backup_of_a_healthy_account_raises_no_alarm(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        clients = await start_clients(servers)
        backup = "backup account --repo repo --context shop"
        await servers.expect(0, backup)
        writer = await servers.spawn(f"lifeboat {backup} --every 1s 2>writer.log >&2")

        async def has_point(number: int) -> None:
            assert f"point {number} " in (path / "writer.log").read_text()

        for number in range(2, CHECKS + 2):
            await until(partial(has_point, number))
            await servers.expect(0, "audit --context shop --repo repo")
            await servers.expect(0, f"triage {servers.logins()} --repo repo")
        writer.send_signal(signal.SIGTERM)
        log = (path / "writer.log").read_text()
        assert await writer.wait() == 0 and "incomplete" not in log, log
        await servers.expect(0, backup)
        await servers.expect(0, "restore test --repo repo --max-age 10m")
        assert not any(client.done() for client in clients)
