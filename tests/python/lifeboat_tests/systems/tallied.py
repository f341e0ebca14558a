"""The tally at the end of `triage --apply` equals the ledger of a plain client."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import random
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, start
from lifeboat_tests.systems.applied import APPLY, answer
from lifeboat_tests.systems.jwts import Json
from lifeboat_tests.systems.plain import Plain
from lifeboat_tests.systems.servers import Servers
from lifeboat_tests.systems.terminal import terminal

ROW = re.compile(r"^shop/(\S+) +(\d+) +(\d+)  (.*)$", re.MULTILINE)
MAX_QUESTIONS = 40
RING_SIZE = 30
CONFIGS: dict[str, Json] = {
    "ORDERS": {},
    "MIRRORED": {},
    "RING": {"max_msgs": RING_SIZE},
    "JOBS": {"retention": "workqueue"},
    "KV_carts": {
        "subjects": ["$KV.carts.>"],
        "max_msgs_per_subject": 1,
        "allow_rollup_hdrs": True,
    },
    "OBJ_files": {
        "subjects": ["$O.files.C.>", "$O.files.M.>"],
        "allow_rollup_hdrs": True,
    },
}


@dataclass
class Row:
    came_back: int
    kept: int
    missing: str


def last_table(output: str) -> dict[str, Row]:
    table = output.rsplit("came back  kept", 1)[-1]
    rows = ROW.findall(table)
    return {name: Row(int(back), int(kept), text) for name, back, kept, text in rows}


async def read(shop: Plain, stream: str) -> dict[bytes, str]:
    """Returns the subject of each payload. A stream that is gone has none."""
    state = (await shop.api(f"STREAM.INFO.{stream}")).get("state", {"last_seq": 0})
    messages = {}
    for sequence in range(1, state["last_seq"] + 1):
        if found := await shop.api(f"STREAM.MSG.GET.{stream}", {"seq": sequence}):
            message = found["message"]
            messages[base64.b64decode(message["data"])] = message["subject"]
    return messages


@dataclass
class Shop:
    client: Plain
    random: random.Random
    finished: set[bytes] = field(default_factory=set)

    async def create(self, stream: str) -> None:
        config = {"name": stream, "subjects": [f"{stream}.>"]} | CONFIGS[stream]
        await self.client.api(f"STREAM.CREATE.{stream}", config)
        if stream == "JOBS":
            await add_worker(self.client, stream)

    async def work(self, stream: str, count: int) -> None:
        jetstream = self.client.client.jetstream()
        for _ in range(count):
            name, payload = f"n{self.random.randrange(40)}", os.urandom(8).hex()
            if stream == "KV_carts":
                await jetstream.publish(f"$KV.carts.{name}", payload.encode())
            elif stream == "OBJ_files":
                store = await jetstream.object_store("files")
                await store.put(name, payload.encode())
            else:
                await self.client.publish(stream, 1)
        if stream == "JOBS":
            jobs = await consume(
                self.client, stream, self.random.randint(0, count // 2)
            )
            self.finished |= {job.encode() for job in jobs}

    async def suffer(self, stream: str) -> None:
        accidents = ["purge", "delete"] + ["create again"] * (stream != "MIRRORED")
        accident = self.random.choice(accidents)
        request = "PURGE" if accident == "purge" else "DELETE"
        await self.client.api(f"STREAM.{request}.{stream}")
        if accident == "create again":
            await self.create(stream)
        if accident != "delete":
            await self.work(stream, self.random.choice([0, 3]))

    def is_outdated(
        self, stream: str, payload: bytes, subject: str, now: dict[bytes, str]
    ) -> bool:
        if stream == "RING":
            return len(now) == RING_SIZE
        if stream == "OBJ_files" and ".C." in subject:
            nuid = subject.rsplit(".", 1)[1].encode()
            return not any(nuid in meta for meta in now)
        return payload in self.finished or (
            stream.startswith(("KV_", "OBJ_")) and subject in now.values()
        )


async def attend(
    servers: Servers, before_question: Callable[[str], Awaitable[None]] | None = None
) -> tuple[int, str]:
    """Asks for each repair, and allows each step."""
    with terminal(servers, f"{APPLY} {servers.logins()}") as session:
        for _ in range(MAX_QUESTIONS):
            if not (question := await session.next_question()):
                return await session.exit_code(), session.output
            if before_question:
                await before_question(question)
            session.answer("1" if "Choose a number" in question else "y")
        raise AssertionError(f"the recovery does not end:\n{session.output}")


async def check_seed(path: Path, seed: int) -> None:
    async with Servers(path / str(seed), accounts=("shop",)) as servers:
        client = await start(servers)
        shop = Shop(client, random.Random(seed))
        for stream in CONFIGS:
            await shop.create(stream)
            await shop.work(stream, shop.random.randint(15, 35))
        await client.create("COPY", mirror={"name": "MIRRORED"})
        await client.wait_for("COPY", await client.read("MIRRORED"))
        await servers.expect(0, f"backup system b/1 {servers.logins()}")

        known = {stream: await read(client, stream) for stream in CONFIGS}
        for stream in CONFIGS:
            await shop.work(stream, shop.random.randint(0, 8))
        await client.wait_for("COPY", await client.read("MIRRORED"))
        known["MIRRORED"] = await read(client, "COPY")
        for stream in CONFIGS:
            await shop.suffer(stream)
        before = {stream: await read(client, stream) for stream in CONFIGS}

        code, output = await attend(servers)
        table, is_complete = last_table(output), True
        for stream in CONFIGS:
            now, context = await read(client, stream), f"{seed} {stream}:\n{output}"
            missing = sum(
                payload not in now
                and not shop.is_outdated(stream, payload, subject, now)
                for payload, subject in (known[stream] | before[stream]).items()
            )
            assert stream in table, context
            row, kept = table[stream], len(now.keys() & before[stream].keys())
            assert (row.came_back, row.kept) == (len(now) - kept, kept), context
            figures = re.match(r"(\d+)(?: to (\d+))?,", row.missing)
            least, most = figures.groups(figures[1]) if figures else (0, 0)
            assert int(least) <= missing <= int(most), f"{missing} missing; {context}"
            assert not figures or stream == "JOBS", context
            is_complete &= not figures
        assert code == (0 if is_complete else 12), output


async def figures_equal_the_ledger(path: Path) -> None:
    await check_seed(path, int(os.environ.get("LIFEBOAT_TALLY_SEED", "1")))


async def figures_equal_the_ledger_after_further_accidents(path: Path) -> None:
    first = int(os.environ.get("LIFEBOAT_TALLY_SEED", "2"))
    for seed in range(first, first + 6, 3):
        await asyncio.gather(*(check_seed(path, seed + job) for job in range(3)))


async def step_that_drops_newer_messages_and_a_consumer_is_counted(path: Path) -> None:
    """Neither is in a backup, so the triage calls the stream healthy."""

    async def forget_newer(question: str) -> None:
        if "missing from shop/SECOND" in question:
            restore = "restore stream b/1/shop/FIRST --if-exists replace --context shop"
            await servers.expect(0, f"{restore} --keep-old elsewhere")

    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        for stream in ("FIRST", "SECOND"):
            await shop.create(stream)
            await shop.publish(stream, 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        for stream in ("FIRST", "SECOND"):
            await shop.api(f"STREAM.PURGE.{stream}")
            await shop.publish(stream, 3)
        await add_worker(shop, "FIRST", "late")

        code, output = await attend(servers, forget_newer)
        assert re.search("shop/FIRST +20 +0  3, which .*-replaced-", output), output
        assert "consumer late, which the replaced stream had" in output, output
        assert (code, len(await shop.read("FIRST"))) == (12, 23), output

        unattended = await servers.run(f"{APPLY} {servers.logins()}")
        unattended.expect(12, "consumer late", "only a person")
        assert "Accepted for shop/FIRST" in await answer(servers, 0, "2")


async def republication_that_stores_nothing_accepts_no_loss(path: Path) -> None:
    """The server still knows the IDs of the purged messages."""
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 15})

        output = await answer(servers, 12, "1", "y", "n")
        assert last_table(output)["ORDERS"].missing.startswith("5, which"), output
        await servers.expect(11, f"triage --backups b {servers.logins()}")
        await answer(servers, 0, "1", "y")
        assert await shop.read("ORDERS") == payloads


async def step_that_restores_an_older_backup_is_counted(path: Path) -> None:
    """The queue gets an older backup after its restore."""

    async def restore_older(question: str) -> None:
        if "missing from shop/SECOND" in question:
            restore = "restore stream old --if-exists replace --context shop"
            await servers.expect(0, f"{restore} --keep-old elsewhere")

    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("SECOND")
        await shop.publish("SECOND", 20)
        await shop.create("FIRST", retention="workqueue")
        await add_worker(shop, "FIRST")
        await shop.publish("FIRST", 5)
        await servers.expect(0, "backup stream FIRST old --context shop")
        await shop.publish("FIRST", 15)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        for stream in ("FIRST", "SECOND"):
            await shop.api(f"STREAM.PURGE.{stream}")
            await shop.publish(stream, 3)

        with terminal(servers, f"{APPLY} {servers.logins()}") as session:
            while question := await session.next_question():
                await restore_older(question)
                session.answer(reply_without_remedy(question))
            assert await session.exit_code() not in (0, 1), session.output
            assert "Accepted" not in session.output, session.output


def reply_without_remedy(question: str) -> str:
    if "still missing from" in question:
        return "n"
    return "1" if "Choose a number" in question else "y"


async def recovery_prints_its_tally_as_json(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS")
        await shop.publish("ORDERS", 1)

        command = f"{APPLY} {servers.logins()} --json"
        undecided = (await servers.run(command)).expect(11).json
        assert (undecided["recovered"], undecided["tally"]) == (False, []), undecided
        with terminal(servers, f"sh -c '{command} >result.json'") as session:
            while question := await session.next_question():
                session.answer(reply_without_remedy(question))
            assert await session.exit_code() == 0, session.output
        result = json.loads((path / "result.json").read_text())
        [row] = result["tally"]
        assert result["recovered"], result
        assert (row["stream"], row["came_back"]) == ("shop/ORDERS", 20), row


async def stream_that_was_republished_is_restored_only_once(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS", duplicate_window=10**8)
        payloads = await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS")
        await asyncio.sleep(1)
        await servers.expect(0, "republish b/1/shop/ORDERS --context shop")
        await servers.expect(0, f"backup system b/2 {servers.logins()}")

        code, output = await attend(servers)
        assert (code, output.count("DESTRUCTIVE")) == (0, 1), output
        assert await shop.read("ORDERS") == payloads
        await servers.expect(0, f"triage --backups b {servers.logins()}")
