"""No command leaves a plain copy of a stream whose repository is encrypted."""

import asyncio
import os
import signal
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.proxy import BAD_REQUEST, Proxy, Request
from lifeboat_tests.support.servers import Servers

SOURCE = "--repo r --identity key.txt"


async def add_point(servers: Servers) -> None:
    recipient, identity = os.environ["AGE_KEYS"].split()
    servers.write("key.txt", identity)
    backup = f"backup account --repo r --recipient {recipient} --context shop"
    await servers.expect(0, backup)


def count_encrypted(path: Path) -> int:
    """Counts the saved streams, none of which may be plain."""
    assert not list(path.rglob("backup.json"))
    return len(set(path.rglob("*.tar.age")) - set(path.glob("r/**/*")))


class Saboteur:
    """After the deletion of ORDERS, rejects its next restores."""

    def __init__(self, rejections: int) -> None:
        self.rejections = rejections
        self.is_deleted = False

    async def __call__(self, request: Request) -> Json | None:
        self.is_deleted |= request.subject.endswith(".STREAM.DELETE.ORDERS")
        is_restore = request.subject.endswith(".STREAM.RESTORE.ORDERS")
        if not (self.is_deleted and is_restore and self.rejections):
            return None
        self.rejections -= 1
        return BAD_REQUEST


async def failed_replacement_leaves_no_plain_stream(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, proxy = await servers.login("shop"), Proxy(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 5)
        await add_point(servers)
        payloads += await shop.publish("ORDERS", 2)
        await proxy.start("shop")

        replace = f"{SOURCE} --if-exists replace --context proxy"
        commands = ("stream ORDERS", "account", *["stream ORDERS --keep-old old"] * 2)
        for number, command in enumerate(commands, 1):
            proxy.rule = Saboteur(rejections=1)
            result = await servers.run(f"lifeboat restore {command} {replace}")
            assert result.code != 0 and "back in service" in result.stderr, result
            assert count_encrypted(path) == number
            assert "age --decrypt" in result.stderr, result
        assert await shop.read("ORDERS") == payloads


async def interrupted_replacement_leaves_no_plain_stream(path: Path) -> None:
    async def interrupt_at_deletion(request: Request) -> None:
        if request.subject.endswith(".STREAM.DELETE.ORDERS") and not deletions:
            deletions.append(request)
            process.send_signal(signal.SIGINT)
            await asyncio.sleep(0.2)

    deletions: list[Request] = []
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, proxy = await servers.login("shop"), Proxy(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 5)
        await add_point(servers)
        payloads += await shop.publish("ORDERS", 2)
        await proxy.start("shop")

        proxy.rule = interrupt_at_deletion
        replace = f"{SOURCE} --if-exists replace --context proxy"
        process = await servers.spawn(f"lifeboat restore stream ORDERS {replace}")
        output = await process.communicate()
        assert process.returncode == 130, output
        assert count_encrypted(path) == 1, output
        assert await shop.read("ORDERS") == payloads


async def plain_restore_does_not_end_a_failed_repair(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, proxy = await servers.login("shop"), Proxy(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 5)
        await add_point(servers)
        payloads += await shop.publish("ORDERS", 2)
        await proxy.start("shop")

        async def kill_at_restore(request: Request) -> Json | None:
            if error := await saboteur(request):
                process.kill()
            return error

        saboteur, proxy.rule = Saboteur(rejections=1000), kill_at_restore
        restore = f"restore stream ORDERS {SOURCE}"
        repair = f"{restore} --if-exists replace --keep-newer"
        process = await servers.spawn(f"lifeboat {repair} --context proxy")
        await process.communicate()
        (saved,) = path.glob("lifeboat-replaced-*")

        plain = f"{restore} --if-exists skip --context shop"
        await servers.expect(15, plain, "takes-live-messages", saved.name)
        await servers.expect(0, f"{repair} --context shop")
        assert await shop.read("ORDERS") == payloads


async def overwritten_bucket_is_encrypted(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        bucket = {"subjects": ["$KV.carts.>"], "max_msgs_per_subject": 1}
        await shop.api("STREAM.CREATE.KV_carts", {"name": "KV_carts", **bucket})
        await shop.request("$KV.carts.anna", {"items": 1})
        await add_point(servers)
        await shop.request("$KV.carts.anna", {"items": 2})
        restore = f"restore keys KV_carts anna {SOURCE} --at 1 --overwrite"
        await servers.expect(0, f"{restore} --context shop", ".tar.age")
        assert count_encrypted(path) == 1


@slow
async def continued_recovery_reads_what_it_has_encrypted(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, proxy = await servers.login("shop"), Proxy(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 5)
        await add_point(servers)
        await shop.api("STREAM.PURGE.ORDERS")
        payloads += await shop.publish("ORDERS", 2)
        await proxy.start("shop")

        # The way back fails too, so only the saved stream has the newer messages.
        proxy.rule = Saboteur(rejections=1000)
        apply = f"triage --apply --yes {SOURCE} {servers.logins('proxy')}"
        result = await servers.run(f"lifeboat {apply}")
        assert result.code != 0 and count_encrypted(path) == 1, result

        proxy.rule = Saboteur(rejections=0)
        await servers.expect(0, apply)
        assert await shop.read("ORDERS") == payloads
        assert count_encrypted(path) >= 1
