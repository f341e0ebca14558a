"""Cases in which copies and their upstreams are saved or restored at different moments."""

import json
import re
import shutil
import time
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.commands.triage.unexpected_upstreams import (
    COPIES,
    delete_copies,
    start_with_copies,
)
from lifeboat_tests.support.fixtures import follow_triage
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers, upstream

FORKED = "the backup of that stream has other messages there"


async def save(servers: Servers) -> str:
    backup = f"backup system --repo r {servers.logins()} --allow incident"
    return (await servers.expect(0, backup)).stderr


async def start_with_queue(servers: Servers, **limits: object) -> Plain:
    await servers.start()
    shop = await servers.login("shop")
    await shop.create("ORDERS")
    await shop.publish("ORDERS", 10)
    queue = {"name": "JOBS", "retention": "workqueue", "sources": [{"name": "ORDERS"}]}
    await shop.api("STREAM.CREATE.JOBS", {**queue, **limits})
    return shop


async def drain(shop: Plain, last: str) -> None:
    await shop.wait_for("JOBS", [last])
    await shop.api("STREAM.PURGE.JOBS")


@slow
async def last_good_names_the_copies_of_another_history(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await delete_copies(servers)
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await save(servers)
        await servers.expect(0, "repo export empty --repo r --at last-good")
        for account, name in COPIES:
            await servers.expect(0, f"repo prune --repo r --forget {account}/{name}")
        link = upstream("billing", "shop", "ORDERS")
        await shop.create("LOCAL", sources=[{"name": "ORDERS"}])
        await billing.create("MIRROR", mirror=link)
        await billing.create("SOURCE", sources=[link])
        payloads = await shop.publish("ORDERS", 4)
        for account, name in COPIES:
            await (await servers.login(account)).wait_for(name, payloads)
        await save(servers)
        await servers.rebuild()
        restore = f"restore system --repo r {servers.logins()} --at"
        await servers.expect(0, f"{restore} latest --dry-run")
        test = "restore test --repo r --at last-good --json"
        for one in (await servers.expect(10, test)).json["streams"]:
            assert (FORKED in str(one)) == (one["stream"] != "shop/ORDERS"), one
        result = await servers.expect(12, f"{restore} last-good")
        assert result.stderr.count(FORKED) == len(COPIES), result


@slow
async def last_good_names_a_drained_queue_that_is_ahead(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        options = f"{servers.logins()} --allow-deletions shop/JOBS"
        await servers.expect(0, f"backup system --repo r {options}")
        await shop.api("STREAM.PURGE.ORDERS")
        await drain(shop, (await shop.publish("ORDERS", 5))[-1])
        await servers.expect(10, f"backup system --repo r {options}")
        await servers.rebuild()
        restore = f"restore system --repo r {servers.logins()} --dry-run --at"
        await servers.expect(0, f"{restore} latest")
        harm = ("not receive the next 5", "gets its finished jobs again")
        await servers.expect(12, f"{restore} last-good", *harm)
        await servers.expect(0, "restore test --repo r --at latest")
        await servers.expect(10, "restore test --repo r --at last-good", "the next 5")


@slow
async def saved_copies_give_back_what_their_upstream_has_lost(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await start_with_copies(servers)
        shop = await servers.login("shop")
        payloads = await shop.publish("ORDERS", 5)
        for account, name in COPIES:
            await (await servers.login(account)).wait_for(name, payloads)
        await shop.api("STREAM.DELETE.ORDERS")
        await save(servers)
        await servers.rebuild()
        await follow_triage(servers, "--repo r --context shop --context billing")
        shop = await servers.login("shop")
        restored = await shop.read("ORDERS")
        assert restored[-5:] == payloads, restored
        restored += await shop.publish("ORDERS", 1)
        for account, name in COPIES:
            client = await servers.login(account)
            await client.wait_for(name, restored)
            assert await client.read(name) == restored, name


@slow
async def backups_of_two_histories_do_not_fit_together(path: Path) -> None:
    async def expect_harms(copies: str, orders: str, harms: int) -> None:
        for name, night in (("ORDERS", orders), ("LOCAL", copies), ("OWN", copies)):
            shutil.copytree(path / night / name, path / (copies + orders) / name)
        restore = f"restore account {copies}{orders} --context shop --dry-run"
        result = await servers.expect(12 if harms else 0, restore)
        assert result.stdout.count("has other messages there") == harms, result

    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        for night, later in (("a", "b"), ("c", "d")):
            shop = await servers.login("shop")
            await shop.create("ORDERS")
            await shop.create("LOCAL", sources=[{"name": "ORDERS"}])
            await shop.create("OWN", mirror={"name": "ORDERS"})
            for directory in (night, later):
                payloads = await shop.publish("ORDERS", 5)
                for name in ("LOCAL", "OWN"):
                    await shop.wait_for(name, payloads)
                for name in ("ORDERS", "LOCAL", "OWN"):
                    backup = f"backup stream {name} {directory}/{name} --context shop"
                    await servers.expect(0, backup)
            await servers.rebuild()
        await expect_harms("a", "b", 0)
        await expect_harms("a", "d", 2)
        await expect_harms("c", "b", 2)


async def source_that_starts_beyond_a_restored_stream_is_named(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 5)
        await servers.expect(0, "backup stream ORDERS b --context shop")
        payloads = await shop.publish("ORDERS", 5)
        restore = "restore stream b --context shop --if-exists replace --dry-run"
        for start, code in ((6, 0), (9, 15)):
            source = {"name": "ORDERS", "opt_start_seq": start}
            await shop.create(f"FROM_{start}", sources=[source])
            await shop.wait_for(f"FROM_{start}", payloads[-1:])
            await servers.expect(code, restore)


@slow
async def incident_names_the_repository_of_its_point(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await billing.create("BILLS")
        for client, stream in ((shop, "ORDERS"), (shop, "ORDERS"), (billing, "BILLS")):
            await client.publish(stream, 10)
            await save(servers)
        saved = await billing.read("BILLS")
        await billing.api("STREAM.PURGE.BILLS")
        texts = [
            await save(servers),
            (await servers.expect(0, "repo list --repo r")).stdout,
            (await servers.expect(15, "repo export out --repo r")).stderr,
            (await servers.expect(0, "repo export out --repo r --at latest")).stderr,
        ]
        for text in texts:
            source = re.search(r"10 messages from (--repo \S+ --at \d+)", text)
            assert source and "has it with" not in text, text
            options = f"{source[1]} --if-exists replace --context billing"
            await servers.expect(0, f"restore stream BILLS {options}")
            assert await billing.read("BILLS") == saved


@slow
async def drained_queue_keeps_its_backlog_without_its_upstream(path: Path) -> None:
    async def probe() -> None:
        assert (await shop.api("STREAM.INFO.JOBS"))["sources"][0]["lag"] > 0

    async with Servers(path, accounts=("shop",), version="2.12.8") as servers:
        shop = await start_with_queue(servers, max_msgs=5, discard="new")
        payloads = await shop.read("ORDERS")
        await shop.wait_for("JOBS", payloads[:5])
        await until(probe)
        await servers.expect(0, "backup stream ORDERS b/ORDERS --context shop")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.api("STREAM.PURGE.JOBS")
        await servers.expect(0, "backup stream JOBS b/JOBS --context shop")
        await servers.rebuild()
        restore = "restore account b --context shop --set max_msgs=100"
        await servers.expect(12, restore, "is copied again from its start")
        await (await servers.login("shop")).wait_for("JOBS", payloads[5:])

        # Other tools save no position.
        for name in ("lifeboat.json", "lifeboat-sources.json"):
            (path / "b/JOBS" / name).unlink()
        shop = await servers.login("shop")
        await shop.api("STREAM.DELETE.JOBS")
        restore = "restore stream b/JOBS --context shop"
        await servers.expect(12, f"{restore} --dry-run", "does not have the position")
        sources = json.dumps([{"name": "ORDERS", "opt_start_seq": 6}])
        await servers.expect(0, f"{restore} --set 'sources={sources}'")
        await shop.wait_for("JOBS", payloads[5:])


@slow
async def copies_that_triage_can_not_compare_are_named(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start_with_queue(servers)
        await drain(shop, (await shop.read("ORDERS"))[-1])
        triage = f"triage {servers.logins()} --allow no-backups"
        await servers.expect(0, f"{triage} --details", "have removed them: shop/JOBS")
        link = {"name": "ORDERS", "external": {"api": "$JS.hub.API"}}
        await shop.create("EDGE", mirror=link)
        result = await servers.run(f"lifeboat {triage}")
        assert "finds mirrors that are ahead: shop/EDGE" in result.stdout, result


@slow
async def mirror_is_not_restored_into_another_history(path: Path) -> None:
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await billing.create("MIRROR", mirror=upstream("billing", "shop", "ORDERS"))
        only_copy = "--exclude-account shop"
        for options in ("b/1", f"b/2 {only_copy}"):
            await billing.wait_for("MIRROR", await shop.publish("ORDERS", 10))
            await servers.expect(0, f"backup system {options} {servers.logins()}")
        await servers.expect(
            0, f"backup system --repo r {only_copy} {servers.logins()}"
        )
        await servers.rebuild()
        await servers.expect(0, "restore account b/1/shop --context shop")
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.publish("ORDERS", 15)
        await follow_triage(servers, "--backups b --context shop --context billing")
        await billing.wait_for("MIRROR", await shop.read("ORDERS"))
        assert await billing.read("MIRROR") == await shop.read("ORDERS")


@slow
async def accounts_of_one_point_fit_together(path: Path) -> None:
    """An idle account keeps its earlier point, while the queue of another works on."""
    async with Servers(path, accounts=ACCOUNTS) as servers:
        await servers.start()
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await shop.create("ORDERS")
        await billing.create("JOBS", sources=[upstream("billing", "shop", "ORDERS")])
        await drain(billing, (await shop.publish("ORDERS", 5))[-1])
        options = f"--repo r {servers.logins()} --allow-deletions billing/JOBS"
        writer = await servers.spawn(f"lifeboat backup system {options} --every 1s")

        async def expect_saved(sequence: int) -> None:
            directory = f"out/{time.time_ns()}"
            await servers.expect(0, f"repo export {directory} --repo r")
            manifest = (path / directory / "billing/JOBS/lifeboat.json").read_text()
            assert json.loads(manifest)["last_sequence"] == sequence, manifest

        await until(lambda: expect_saved(5))
        await drain(billing, (await billing.publish("JOBS", 3))[-1])
        await until(lambda: expect_saved(8))
        writer.terminate()
        await writer.communicate()
        await servers.rebuild()
        await servers.expect(0, f"restore system --repo r {servers.logins()}")


@slow
async def copy_of_a_bucket_that_was_created_again_is_named(path: Path) -> None:
    async def save_both(night: str, count: int) -> None:
        await shop.wait_for("COPY", (await shop.publish("KV", count))[-1:])
        for name in ("KV", "COPY"):
            await servers.expect(
                0, f"backup stream {name} {night}/{name} --context shop"
            )

    async def expect(code: int, upstream_night: str, copy_night: str) -> None:
        directory = upstream_night + copy_night
        for name, night in (("KV", upstream_night), ("COPY", copy_night)):
            shutil.copytree(path / night / name, path / directory / name)
        restore = f"restore account {directory} --context shop --if-exists replace"
        await servers.expect(code, f"{restore} --dry-run")

    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for first, second, count in (("a", "b", 5), ("c", "d", 7)):
            for name in ("COPY", "KV"):
                await shop.api(f"STREAM.DELETE.{name}")
            await shop.create("KV", max_msgs_per_subject=1)
            await shop.create("COPY", mirror={"name": "KV"})
            await save_both(first, count)
            await save_both(second, 10)
        await expect(0, "b", "a")
        await expect(12, "d", "a")
        await expect(12, "b", "c")
        await shop.api("STREAM.DELETE.COPY")
        for night, code in (("c", 0), ("a", 12)):
            restore = f"restore stream {night}/COPY --context shop --dry-run"
            await servers.expect(code, restore)


async def resumed_backup_joins_no_two_histories(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS")
        await shop.create("COPY", mirror={"name": "ORDERS"})
        await shop.wait_for("COPY", await shop.publish("ORDERS", 10))
        for directory in ("same", "other"):
            await servers.expect(0, f"backup account {directory} --context shop")
            shutil.rmtree(path / directory / "ORDERS")
        await servers.expect(0, "backup account same --context shop --resume")
        await shop.api("STREAM.DELETE.ORDERS")
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 14)
        await servers.expect(12, "backup account other --context shop --resume", FORKED)
        await servers.rebuild()
        await servers.expect(12, "restore account other --context shop", FORKED)
