"""The tally at the end of `triage --apply` equals the ledger of a plain client."""

import asyncio
import base64
import json
import os
import random
import re
from dataclasses import dataclass, field
from pathlib import Path

from lifeboat_tests.advice.fixtures import add_worker, consume, start
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage_apply.questions import APPLY, SAMPLES, answer
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers
from lifeboat_tests.support.terminal import terminal

ROW = re.compile(r"^shop/(\S+) +(\d+) +(\d+)  (.*)$", re.MULTILINE)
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


async def attend(servers: Servers) -> tuple[int, str]:
    """Agrees to the plan, which has to be the only question."""
    with terminal(servers, f"{APPLY} {servers.logins()}") as session:
        assert await session.next_question(), session.output
        session.answer("y")
        assert not await session.next_question(), session.output
        return await session.exit_code(), session.output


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
        had = {stream: await read(client, stream) for stream in CONFIGS}
        await client.wait_for("COPY", await client.read("MIRRORED"))
        known["MIRRORED"] = await read(client, "COPY")
        for stream in CONFIGS:
            await shop.suffer(stream)
        before = {stream: await read(client, stream) for stream in CONFIGS}

        code, output = await attend(servers)
        table, lost = last_table(output), 0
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
            gone = len(had[stream].keys() - known[stream].keys() - now.keys())
            if claim := re.search(rf"Lost for good: (\d+).* shop/{stream}\b", output):
                assert 0 < int(claim[1]) <= gone, f"{gone} are gone; {context}"
                lost += int(claim[1])
        assert code == (12 if lost else 0), output


async def figures_equal_the_ledger(path: Path) -> None:
    await check_seed(path, int(os.environ.get("LIFEBOAT_TALLY_SEED", "1")))


@slow
async def figures_equal_the_ledger_after_further_accidents(path: Path) -> None:
    first = int(os.environ.get("LIFEBOAT_TALLY_SEED", "2"))
    for seed in range(first, first + 6, 3):
        await asyncio.gather(*(check_seed(path, seed + job) for job in range(3)))


async def messages_whose_ids_the_server_still_knows_come_back(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS", {"keep": 15})

        await answer(servers, 0, "y")
        assert await shop.read("ORDERS") == payloads


async def count_that_differs_from_the_plan_is_an_error(path: Path) -> None:
    """An interrupted run has restored ORDERS, which was purged again since."""
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        payloads = await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS")
        journal = json.loads((SAMPLES / "recovery-3.json").read_text())
        record = journal["streams"]["shop/ORDERS"]
        record["state"] = "restored"
        record["sources"][0].update(location=str(path / "b/1/shop/ORDERS"), at=None)
        servers.write("lifeboat-recovery.json", json.dumps(journal))

        command = f"{APPLY} --yes {servers.logins()}"
        differs = "the count differs from the plan: shop/ORDERS by 20 messages"
        (await servers.run(command)).expect(10, differs)
        (await servers.run(command)).expect(0)
        assert await shop.read("ORDERS") == payloads


@slow
async def recovery_prints_its_tally_as_json(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        shop = await start(servers)
        await shop.create("ORDERS")
        await shop.publish("ORDERS", 20)
        await servers.expect(0, f"backup system b/1 {servers.logins()}")
        await shop.api("STREAM.PURGE.ORDERS")
        await shop.publish("ORDERS", 1)

        command = f"{APPLY} {servers.logins()} --json"
        unasked = (await servers.run(command)).expect(10).json
        assert (unasked["recovered"], unasked["tally"]) == (False, []), unasked
        result = (await servers.run(f"{command} --yes")).expect(0).json
        [row] = result["tally"]
        assert result["recovered"], result
        assert (row["stream"], row["came_back"]) == ("shop/ORDERS", 20), row


@slow
async def stream_that_was_republished_is_not_replaced(path: Path) -> None:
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
        assert (code, "Replaced streams" in output) == (0, False), output
        assert await shop.read("ORDERS") == payloads
        await servers.expect(0, f"triage --backups b {servers.logins()}")
