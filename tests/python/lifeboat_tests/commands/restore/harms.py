"""A restore that would harm other data avoids that harm, or is refused."""

import asyncio
import json
from pathlib import Path

from lifeboat_tests.advice.copies import NO_WINDOW, ORDERS, outgrow_backup
from lifeboat_tests.advice.fixtures import (
    SHOP,
    expect_messages,
    shop_servers,
    start,
    two_domains,
    update,
)
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import wait_empty
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.proxy import Proxy, Request
from lifeboat_tests.support.servers import Servers

JOBS = {"name": "JOBS"}
REPLACE = "--if-exists replace"


async def renamed_stream_takes_no_live_jobs(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await shop.create("BILLING", sources=[JOBS])
        copied = await shop.publish("JOBS", 5)
        await shop.wait_for("BILLING", copied)
        await wait_empty(shop, "JOBS")
        await servers.expect(0, f"backup stream BILLING b {SHOP}")
        await shop.api("STREAM.DELETE.BILLING")
        waiting = await shop.publish("JOBS", 5)

        restore = f"restore stream b {SHOP} --rename"
        await servers.expect(0, f"{restore} OLD", "does not source JOBS")
        assert "sources" not in (await shop.api("STREAM.INFO.OLD"))["config"]
        assert await shop.read("OLD") == copied
        assert await shop.read("JOBS") == waiting

        sources = f"--set subjects=new --set 'sources={json.dumps([JOBS])}'"
        await servers.expect(0, f"{restore} NEW {sources}")
        await expect_messages(shop, "NEW", copied + waiting)


async def renamed_mirror_of_a_queue_is_refused(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await shop.create("ORDERS")
        for name in ("JOBS", "ORDERS"):
            await shop.create(f"OF_{name}", mirror={"name": name})
            await shop.wait_for(f"OF_{name}", await shop.publish(name, 5))
        await wait_empty(shop, "JOBS")
        await servers.expect(0, f"backup account b {SHOP}")
        await shop.api("STREAM.DELETE.OF_JOBS")
        waiting = await shop.publish("JOBS", 5)

        await servers.expect(0, f"restore stream b/OF_ORDERS --rename SECOND {SHOP}")
        restore = f"restore stream b/OF_JOBS --rename OLD {SHOP}"
        await servers.expect(15, restore, "takes-live-jobs", "--set mirror=null")
        assert "OLD" not in await shop.streams()
        await servers.expect(0, f"{restore} --set mirror=null")
        assert len(await shop.read("OLD")) == 5
        assert await shop.read("JOBS") == waiting


async def backup_of_another_account_is_refused(path: Path) -> None:
    async with Servers(path, accounts=("shop", "rival")) as servers:
        await servers.start()
        shop, rival = await servers.login("shop"), await servers.login("rival")
        for client in (shop, rival):
            await client.create("ORDERS")
        await shop.create("CARTS")
        saved, own = await shop.publish("ORDERS", 5), await rival.publish("ORDERS", 2)
        await shop.add_consumer("ORDERS", "worker")
        await servers.expect(0, f"backup account b {SHOP}")

        for repair in ("republish b/ORDERS", "restore consumer b/ORDERS worker"):
            await servers.expect(15, f"{repair} --context rival", "of account shop")
        account = f"restore account b {REPLACE} --context rival"
        stream = "restore stream b/CARTS --context rival"
        lost = "restore account b --replace-empty --context rival"
        for command in (account, f"{account} --dry-run", stream, lost):
            await servers.expect(15, command, "the backup is of account shop")
        assert await rival.streams() == ["ORDERS"]
        assert await rival.read("ORDERS") == own

        await servers.expect(0, f"{account} --allow other-account")
        assert await rival.read("ORDERS") == saved


async def restore_under_a_mirror_that_is_ahead_is_refused(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("CARTS")
        await shop.create("ORDERS")
        await shop.create("COPY", mirror=ORDERS)
        saved = await shop.publish("ORDERS", 5)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await shop.wait_for("COPY", await shop.publish("ORDERS", 3))
        for name in ("CARTS", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{name}")

        stream = f"restore stream b/shop/ORDERS {SHOP}"
        for command in (
            stream,
            f"{stream} --allow harmed-copies:CARTS",
            f"restore account b/shop --replace-empty {SHOP}",
            f"restore account b/shop --if-exists skip {SHOP}",
            f"restore system b --exclude shop/COPY {servers.logins()}",
        ):
            await servers.expect(15, command, "COPY is at sequence 8", "harmed-copies")
        assert await shop.streams() == ["COPY"]

        await servers.expect(0, f"{stream} --allow harmed-copies:ORDERS")
        assert await shop.read("ORDERS") == saved


async def restore_that_a_source_would_copy_again_is_refused(path: Path) -> None:
    async with shop_servers(path, "2.15.1") as servers:
        shop = await start(servers)
        await outgrow_backup(
            servers, shop, sources=[ORDERS], duplicate_window=NO_WINDOW
        )
        await shop.api("STREAM.DELETE.ORDERS")
        restore = f"restore stream b {SHOP}"
        await servers.expect(15, restore, "a second time", "harmed-copies")
        assert await shop.streams() == ["COPY"]
        await update(shop, "COPY", sources=[ORDERS | {"opt_start_seq": 6}])
        await servers.expect(0, restore)


@slow
async def restore_of_expired_messages_is_refused(path: Path) -> None:
    async def probe() -> None:
        assert await shop.read("LOCKS") == []

    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.create("LOCKS", max_age=3600 * 10**9)
        locks = await shop.publish("LOCKS", 7)
        await shop.publish("ORDERS", 3)
        await servers.expect(0, f"backup account b {SHOP}")
        await update(shop, "LOCKS", max_age=10**9, duplicate_window=10**9)
        await until(probe)
        # Without its manifest, the backup can get the short limit too.
        saved = path / "b/LOCKS/backup.json"
        metadata = json.loads(saved.read_text())
        metadata["config"] |= {"max_age": 10**9, "duplicate_window": 10**9}
        saved.write_text(json.dumps(metadata))
        for record in path.glob("b/*/lifeboat*.json"):
            record.unlink()
        for name in ("LOCKS", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{name}")

        await servers.expect(11, "restore test b/LOCKS", "no message was compared")
        await servers.expect(0, "restore test b")
        stream = f"restore stream b/LOCKS {SHOP}"
        await servers.expect(15, stream, "7 messages", "all-expired")
        assert await shop.streams() == []

        account = f"restore account b {SHOP}"
        await servers.expect(0, f"{account} --dry-run", "restored: 3 messages")
        await servers.expect(0, account, "2 streams restored and compared, 3 messages")
        await servers.expect(0, f"{stream} {REPLACE} --set max_age=0")
        assert await shop.read("LOCKS") == locks


@slow
async def copy_of_a_silent_queue_is_not_replaced(path: Path) -> None:
    async with two_domains(path, VERSION) as domains:
        west, east = await start(domains.west), await domains.connect_east()
        await east.create("JOBS", retention="workqueue")
        source = JOBS | {"external": {"api": "$JS.east.API"}}
        await west.create("ARCHIVE", sources=[source])
        saved = await east.publish("JOBS", 5)
        await west.wait_for("ARCHIVE", saved)
        await domains.west.expect(0, f"backup stream ARCHIVE b {SHOP}")
        later = await east.publish("JOBS", 3)
        await west.wait_for("ARCHIVE", later)
        domains.east.kill()

        restore = f"restore stream b {REPLACE} {SHOP}"
        await domains.west.expect(15, restore, "silent-upstream")
        assert await west.read("ARCHIVE") == saved + later
        await domains.west.expect(12, f"{restore} --allow silent-upstream")
        assert await west.read("ARCHIVE") == saved


async def replaced_copy_takes_no_job_before_its_deletion(path: Path) -> None:
    async def publish_before_deletion(request: Request) -> None:
        if request.subject == "$JS.API.STREAM.DELETE.ARCHIVE" and not late:
            late.extend(await shop.publish("JOBS", 1))
            # A source that is still connected takes the job in this time.
            await asyncio.sleep(0.5)

    async with shop_servers(path, VERSION) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.api("STREAM.CREATE.ARCHIVE", {"name": "ARCHIVE", "sources": [JOBS]})
        saved = await shop.publish("JOBS", 5)
        await shop.wait_for("ARCHIVE", saved)
        await servers.expect(0, f"backup stream ARCHIVE b {SHOP}")
        late: list[str] = []
        proxy.rule = publish_before_deletion
        await servers.expect(0, f"restore stream b {REPLACE} --context proxy")
        assert late
        await expect_messages(shop, "ARCHIVE", saved + late)


async def copy_that_takes_a_late_job_keeps_its_source(path: Path) -> None:
    async def publish_before_withdrawal(request: Request) -> None:
        is_update = request.subject == "$JS.API.STREAM.UPDATE.ARCHIVE"
        if is_update and b"lifeboat-sources" in request.payload and not late:
            late.extend(await shop.publish("JOBS", 1))
            await wait_empty(shop, "JOBS")

    async with shop_servers(path, VERSION) as servers:
        shop, proxy = await start(servers), Proxy(servers)
        await proxy.start("shop")
        await shop.create("JOBS", retention="workqueue")
        await shop.api("STREAM.CREATE.ARCHIVE", {"name": "ARCHIVE", "sources": [JOBS]})
        saved = await shop.publish("JOBS", 5)
        await shop.wait_for("ARCHIVE", saved)
        await servers.expect(0, f"backup stream ARCHIVE b {SHOP}")
        config = (await shop.api("STREAM.INFO.ARCHIVE"))["config"]
        late: list[str] = []
        proxy.rule = publish_before_withdrawal
        restore = f"restore stream b {REPLACE} --context proxy"
        await servers.expect(15, restore, "only the existing stream has them")
        assert (await shop.api("STREAM.INFO.ARCHIVE"))["config"] == config
        jobs = saved + late + await shop.publish("JOBS", 1)
        await expect_messages(shop, "ARCHIVE", jobs)
