"""A restore that can't bring everything back exits with the true code, and says why."""

import os
from pathlib import Path

from lifeboat_tests.advice.copies import ORDERS, outgrow_backup
from lifeboat_tests.advice.fixtures import (
    SHOP,
    add_worker,
    consume,
    shop_servers,
    start,
)
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.copies_of_queues import wait_empty
from lifeboat_tests.commands.restore.minimal_permissions import OF_THE_CLI, OPS, OWNER
from lifeboat_tests.commands.restore.minimal_permissions import (
    start as start_restricted,
)
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.restricted import RestrictedServers
from lifeboat_tests.support.servers import Servers
from lifeboat_tests.support.terminal import terminal


async def create_queue(shop: Plain, jobs: int) -> list[str]:
    await shop.create("JOBS", retention="workqueue")
    await add_worker(shop, "JOBS")
    return await shop.publish("JOBS", jobs)


async def recreated_queue_does_not_pass_as_finished(path: Path) -> None:
    async def expect(code: int, *texts: str) -> None:
        for command in (
            "account b --replace-empty",
            "account b --if-exists skip",
            "stream b/JOBS --if-exists skip",
        ):
            await servers.expect(code, f"restore {command} {SHOP}", *texts)

    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        saved = await create_queue(shop, 4)
        await servers.expect(0, f"backup account b {SHOP}")
        await shop.publish("JOBS", 2)
        await consume(shop, "JOBS", 6)
        await expect(0)

        await shop.api("STREAM.DELETE.JOBS")
        await servers.expect(0, f"restore account b {SHOP}")
        await consume(shop, "JOBS", 4)
        await expect(0)

        await shop.api("STREAM.DELETE.JOBS")
        await create_queue(shop, 6)
        await consume(shop, "JOBS", 6)
        await expect(12, "lacks the 4 jobs", "recreated-queue")
        await servers.expect(0, f"republish b/JOBS {SHOP}")
        assert await shop.read("JOBS") == saved


async def skipped_stream_has_its_copies_checked(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await outgrow_backup(servers, shop, mirror=ORDERS)
        restore = f"restore stream b --if-exists skip {SHOP}"
        await servers.expect(0, restore)
        await shop.api("STREAM.DELETE.ORDERS")
        await servers.expect(0, f"{restore} --allow harmed-copies")
        await servers.expect(12, restore, "COPY is ahead of its upstream")


async def copy_that_lacks_jobs_of_its_queue_is_incomplete(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("JOBS", retention="workqueue")
        await shop.create("ARCHIVE", sources=[{"name": "JOBS"}])
        saved = await shop.publish("JOBS", 5)
        await shop.wait_for("ARCHIVE", saved)
        await servers.expect(0, f"backup stream ARCHIVE b {SHOP}")
        await shop.wait_for("ARCHIVE", await shop.publish("JOBS", 3))
        await wait_empty(shop, "JOBS")
        await shop.api("STREAM.DELETE.ARCHIVE")
        for options in ("--dry-run", ""):
            restore = f"restore stream b {SHOP} {options}"
            await servers.expect(12, restore, "jobs from sequence 6 to 8")
        assert await shop.read("ARCHIVE") == saved


async def start_with_sourcing_queue(servers: Servers) -> Plain:
    """The work queue ALL has copied six messages of ORDERS."""
    shop = await start(servers)
    await shop.create("ORDERS")
    await shop.create("ALL", retention="workqueue", sources=[ORDERS])
    await add_worker(shop, "ALL")
    await shop.wait_for("ALL", await shop.publish("ORDERS", 6))
    return shop


@slow
async def source_that_copies_messages_again_is_incomplete(path: Path) -> None:
    async with shop_servers(path, "2.12.8") as servers:
        shop = await start_with_sourcing_queue(servers)
        for sequence in (5, 6):
            await shop.api("STREAM.MSG.DELETE.ALL", {"seq": sequence})
        await servers.expect(0, f"backup account b {SHOP}")
        await servers.expect(0, "restore test b")
        await shop.api("STREAM.DELETE.ALL")
        restore = f"restore stream b/ALL {SHOP}"
        await servers.expect(12, restore, "may be copied again", "repeated-copies")


@slow
async def source_that_keeps_its_temporary_start_is_incomplete(path: Path) -> None:
    async with shop_servers(path, "2.12.8") as servers:
        shop = await start_with_sourcing_queue(servers)
        await consume(shop, "ALL", 6)
        await servers.expect(0, f"backup account b {SHOP}")
        for name in ("ALL", "ORDERS"):
            await shop.api(f"STREAM.DELETE.{name}")
        await servers.expect(12, f"restore stream b/ALL {SHOP}", "temporary-start")
        (source,) = (await shop.api("STREAM.INFO.ALL"))["config"]["sources"]
        assert source["opt_start_seq"] == 7, source


async def stream_replaced_from_an_encrypted_repository_is_encrypted(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        recipient, identity = os.environ["AGE_KEYS"].split()
        servers.write("key.txt", identity)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 5)
        backup = f"--repo r --recipient {recipient} {servers.logins()}"
        await servers.expect(0, f"backup system {backup}")
        await shop.publish("ORDERS", 2)

        source = "--repo r --identity key.txt --if-exists replace"
        commands = (
            f"stream shop/ORDERS {source} --keep-newer {SHOP}",
            f"account {source.replace(' r ', ' r/accounts/shop ')} {SHOP}",
            f"system {source} --keep-old old {servers.logins()}",
        )
        for number, command in enumerate(commands, 1):
            await servers.expect(0, f"restore {command}", "age --decrypt")
            assert not list(path.rglob("backup.json"))
            saved = set(path.rglob("*.tar.age")) - set(path.glob("r/**/*"))
            assert len(saved) == number, saved
            assert all(file.read_bytes().startswith(b"age-encr") for file in saved)


async def dumb_terminal_shows_the_way_back(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await servers.expect(0, f"backup stream ORDERS b {SHOP}")
        restore = f"env TERM=dumb lifeboat restore stream b --if-exists replace {SHOP}"
        with terminal(servers, restore) as session:
            await session.wait_for("if this process is killed")
            await session.wait_for("restored and compared")


async def store_of_a_server_is_not_called_damaged(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 3)
        for store in ("n1", "n1/jetstream", "n1/jetstream/shop"):
            for command in ("restore test", "verify", f"restore account {SHOP}"):
                texts = ("a server's store", "lifeboat salvage")
                await servers.expect(2, f"{command} {store}", *texts)
        servers.stop()
        await servers.expect(0, "salvage n1/jetstream --out saved")


async def replacement_names_the_default_value_of_a_setting(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        shop = await start(servers)
        await shop.create("FILES")
        await shop.publish("FILES", 2)
        await servers.expect(0, f"backup account b {SHOP}")
        await shop.api("STREAM.DELETE.FILES")
        await shop.create("FILES", discard="new", max_msgs=9)
        restore = f"restore account b --replace-empty {SHOP}"
        await servers.expect(0, restore, 'discard "new" -> "old"', "max_msgs 9 -> -1")


async def missing_permission_is_named_once_for_all_streams(path: Path) -> None:
    async with RestrictedServers(path) as servers:
        shop, names = await start_restricted(servers), ("CARTS", "MAILS", "ORDERS")
        for name in names:
            await shop.create(name)
            await shop.publish(name, 2)
        await servers.expect(0, f"backup account b {OWNER}")
        for name in names:
            await shop.api(f"STREAM.DELETE.{name}")
        await servers.permit({"publish": OF_THE_CLI})
        result = await servers.expect(11, f"restore account b {OPS}")
        lines = (result.stdout + result.stderr).splitlines()
        (line,) = (line for line in lines if "STREAM.SNAPSHOT" in line)
        assert all(name in line for name in names), line
        assert "3 streams restored and compared" not in result.stdout, result
