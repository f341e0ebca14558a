"""Generated streams get work and damage, and `triage` has to tell them apart.

The oracle is the list of what was done. The variable SEED selects other streams.
"""

import asyncio
import glob
import itertools
import json
import os
import random
import shlex
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of, unchecked_streams
from lifeboat_tests.paths import ROOT
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.fixtures import fill, follow_triage
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.relay import add_slow_context
from lifeboat_tests.support.servers import Servers

LOGIN = "--context shop --time-limit 2m"
HAS_TTLS = not VERSION.startswith("2.10.")
CONFIGS: dict[str, Json] = {
    "log": {},
    "ring": {"max_msgs": 30},
    "feed": {},
    "keys": {"max_msgs_per_subject": 4} | ({"allow_msg_ttl": True} if HAS_TTLS else {}),
    "OBJ_": {"allow_rollup_hdrs": True},
    "queue": {"retention": "workqueue"},
    "interest": {"retention": "interest"},
}
HARMS = {
    "log": "purge old-gap new-gap reset no-consumer rollback",
    "ring": "purge new-gap reset no-consumer new",
    "feed": "skip",
    "OBJ_": "no-chunks",
    "keys": "purge no-consumer new",
    "queue": "purge no-consumer new",
    "interest": "purge new new-worker",
}


@dataclass
class Stream:
    client: Plain
    name: str
    kind: str
    harm: str
    chance: random.Random
    last: int = 0

    async def publish(self, least: int, most: int) -> None:
        for _ in range(self.chance.randint(least, most)):
            subject = f"{self.name}.{self.chance.randrange(6)}"
            self.last = (await self.client.request(subject))["seq"]

    async def work(self, least: int, most: int) -> None:
        pull = f"$JS.API.CONSUMER.MSG.NEXT.{self.name}.worker"
        connection = self.client.client
        for _ in range(self.chance.randint(least, most)):
            body = b'{"no_wait":true}'
            job = await connection.request(pull, body, 30, old_style=True)
            if job.reply:
                await connection.request(job.reply, b"+ACK", 30)

    async def call(self, call: str, rest: str = "", **body: object) -> None:
        assert await self.client.api(f"{call}.{self.name}{rest}", body)

    async def add_worker(self) -> None:
        config = {"durable_name": "worker", "ack_policy": "explicit"}
        config |= {"deliver_policy": "new" if self.kind == "feed" else "all"}
        await self.call(
            "CONSUMER.CREATE", ".worker", stream_name=self.name, config=config
        )

    async def begin(self) -> None:
        await self.client.create(self.name, **CONFIGS[self.kind])
        await self.add_worker()
        await self.publish(12, 15)
        # A manifest does not say where a gap is, so an evicted one can hide a new one.
        if self.kind == "log" or (self.kind, self.harm) == ("ring", "none"):
            await self.call("STREAM.MSG.DELETE", seq=self.chance.randint(2, 5))
        if self.kind in ("log", "ring"):
            config = {"ack_policy": "explicit", "inactive_threshold": 10**12}
            await self.call(
                "CONSUMER.CREATE", ".guest", stream_name=self.name, config=config
            )
        for number in range(5 if self.kind == "OBJ_" else 0):
            await self.client.request(f"{self.name}.chunks.{number}")
        await self.work(2, 4)

    async def go_on(self) -> None:
        if self.kind in ("log", "ring"):
            await self.call("CONSUMER.DELETE", ".guest")
        if self.harm == "none" and self.kind in ("ring", "keys"):
            # A worker that falls behind their limits would miss messages.
            await self.work(30, 30)
            for _ in range(self.chance.randint(0, 30)):
                await self.publish(1, 1)
                await self.work(1, 1)
        elif self.harm == "none":
            await self.publish(0, 30)
            await self.work(0, 30)
        elif self.harm == "purge":
            await self.work(0, 2)
            await self.call("STREAM.PURGE")
        elif self.harm == "no-consumer":
            await self.call("CONSUMER.DELETE", ".worker")
        elif self.harm == "no-chunks":
            await self.call("STREAM.PURGE", filter=f"{self.name}.chunks.*")
        elif self.harm == "new":
            await self.call("STREAM.DELETE")
            await self.begin()
            await self.publish(150, 200)
            await self.work(40, 50)
        elif self.harm == "new-worker":
            await self.call("CONSUMER.DELETE", ".worker")
            await self.call("STREAM.PURGE")
            await self.add_worker()
        elif self.harm == "skip":
            await self.call("CONSUMER.DELETE", ".worker")
            await self.add_worker()
            await self.publish(9, 9)
            await self.work(0, 9)
        elif self.harm != "reset":
            if self.kind == "ring":
                await self.work(30, 30)
            await self.publish(20, 30)
            if gap := {"old-gap": 8, "new-gap": self.last - 3}.get(self.harm):
                await self.call("STREAM.MSG.DELETE", seq=gap)


def make_endless(backup: Path) -> None:
    """The archive of the first account then takes all the time for archives."""
    manifest = json.loads((backup / "lifeboat.json").read_text())
    manifest["archive_bytes"] = 1 << 40
    (backup / "lifeboat.json").write_text(json.dumps(manifest))
    os.truncate(next(backup.glob("stream.*")), 1 << 40)


async def back_up(servers: Servers, directory: str) -> None:
    recipient = os.environ["AGE_KEYS"].split()[0]
    for target in (directory, f"--repo r --recipient {recipient}"):
        backup = f"backup system {target} {servers.logins()}"
        await servers.expect(0, f"{backup} --allow incident --allow no-streams")


async def expect(
    servers: Servers, options: str, harmed: set[str], *texts: str, undecided: str = ""
) -> None:
    """A harmed stream may be listed as not checked for the reason `undecided`."""
    result = (await servers.run(f"{TRIAGE} {options}")).expect(10, *texts).json
    found = {s["stream"] for s in result["streams"] if s["case"] != "healthy"}
    if undecided:
        found |= harmed & unchecked_streams(result, undecided)
    assert found == harmed, (options, found ^ harmed, result)


@slow
async def generated_losses_are_found_and_work_is_not(path: Path) -> None:
    async def restart() -> None:
        await servers.start()
        shop.client = (await servers.login("shop")).client

    chance = random.Random(int(os.environ.get("SEED", "1")))
    disk = path / "n1/jetstream/shop/streams"
    async with Servers(path, accounts=("first", "shop")) as servers:
        await servers.start()
        await (await servers.login("first")).create("LARGE")
        shop, numbers = await servers.login("shop"), itertools.count()
        streams = [
            Stream(shop, f"{kind}-{harm}-{next(numbers)}", kind, harm, chance)
            for kind, harms in HARMS.items()
            for harm in [*harms.split(), "none", "none", "none"]
        ]
        for stream in streams:
            await stream.begin()
        servers.stop()
        shutil.copytree(disk, path / "snapshot")
        await restart()
        for stream in streams:
            await stream.publish(1, 9)
        await back_up(servers, "b/1")
        servers.stop()
        for stream in streams:
            if stream.harm == "reset":
                (disk / stream.name / "obs/worker/o.dat").unlink()
            elif stream.harm == "rollback":
                shutil.rmtree(disk / stream.name)
                shutil.copytree(path / "snapshot" / stream.name, disk / stream.name)
        await restart()
        for stream in streams:
            await stream.go_on()
        make_endless(shutil.copytree(path / "b/1", path / "large") / "first/LARGE")

        harmed = {one.name for one in streams if one.harm != "none"}
        counted = {name for name in harmed if "rollback" not in name}
        await expect(
            servers, "--backups b --time-limit 2m", counted, "were rolled back"
        )
        await expect(
            servers, "--backups large", counted, "for lack of time", undecided="TTLs"
        )
        await expect(servers, f"--backups b {LOGIN}", harmed)
        await expect(servers, f"--repo r {LOGIN}", harmed)
        audit = await servers.run("lifeboat audit --context shop --backups b --json")
        findings = audit.expect(10).json["findings"]
        found = {one["stream"] for one in findings if one["kind"].endswith("-gone")}
        assert found == harmed, (found ^ harmed, findings)
        await back_up(servers, "b/2")
        await expect(servers, f"--backups b {LOGIN}", harmed, undecided="created again")
        # A message that came and went between two points is no incident.
        harmed -= {name for name in harmed if "new-gap" in name}
        await expect(servers, f"--repo r {LOGIN}", harmed)


@slow
async def newest_of_too_many_backups_is_advised(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        shop = await servers.login("shop")
        for target in ("b/a", "b/c", "b/b"):
            await shop.publish("ORDERS", 1)
            backup = f"lifeboat backup system {target} {servers.logins()}"
            (await servers.run(backup)).expect(0)
        # With these links, each of the older backups has a million streams.
        for older, number in itertools.product("ac", range(1000)):
            (path / f"b/{older}/copy{number}").symlink_to("shop")
            (path / f"b/{older}/shop/COPY{number}").symlink_to("ORDERS")
        await shop.api("STREAM.DELETE.ORDERS")
        ran = await servers.run(f"{TRIAGE} --backups b")
        result = ran.expect(10, "older backups, for lack of time").json
        assert cases_of(result) == {"shop/ORDERS": "needs-restore"}, result
        assert result["streams"][0]["backup"]["path"] == "b/b/shop/ORDERS"


@slow
async def overtaken_mirror_and_moved_consumer_are_found(path: Path) -> None:
    async with Servers(path) as servers:
        await fill(servers)
        shop, billing = await servers.login("shop"), await servers.login("billing")
        await Stream(billing, "ORDERS", "log", "none", random.Random(1)).work(5, 5)
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await billing.wait_for("SALES", await shop.publish("ORDERS", 5))
        triage = f"lifeboat triage {servers.logins()} --backups b --time-limit 2m"
        (await servers.run(triage)).expect(0)
        await shop.api("STREAM.DELETE.ORDERS")
        restore = "lifeboat restore stream b/shop/ORDERS --context shop"
        (await servers.run(restore)).expect(0)
        await shop.publish("ORDERS", 5)
        (await servers.run(triage)).expect(11, "SALES: its copy of message 31 is not")
        await billing.api("CONSUMER.DELETE.ORDERS.worker")
        await billing.add_consumer("ORDERS", "worker")
        resume = f"lifeboat restore system b {servers.logins()} --resume"
        (await servers.run(resume)).expect(12, "acknowledged up to sequence 5")


@slow
async def restored_stream_whose_messages_have_expired_is_healthy(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("EVENTS", max_age=5 * 10**9)
        await shop.publish("EVENTS", 5)
        expiry = time.monotonic() + 5
        (await servers.run(f"lifeboat backup system b {servers.logins()}")).expect(0)
        await servers.rebuild()
        dismissed = await servers.run(f"{TRIAGE} --backups b --accept shop/EVENTS")
        dismissed.expect(11, "has lost everything")
        # Only the backup has the messages now, so no server shows their expiry.
        await asyncio.sleep(expiry - time.monotonic())
        await follow_triage(servers, "--backups b")
        (await servers.run(f"{TRIAGE} --backups b {LOGIN}")).expect(0)


async def sequences_that_a_restore_leaves_out_are_no_loss(path: Path) -> None:
    """The sample is of a busy stream on 2.12.8. Its index has one more sequence."""
    async with Servers(path, accounts=("billing",)) as servers:
        await servers.start()
        backup = ROOT / "tests/fixtures/late-index"
        restore = f"lifeboat restore stream {backup} --context billing"
        (await servers.run(restore)).expect(0)
        billing = await servers.login("billing")
        await billing.client.request("o.x", timeout=30)
        assert (await billing.api("STREAM.INFO.INV"))["state"]["num_deleted"] == 1
        (await servers.run(f"{TRIAGE} --backups {backup} --context billing")).expect(0)


@slow
async def backup_after_a_restore_shows_that_a_queue_continues(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = await servers.login("shop")
        queue = Stream(client, "JOBS", "queue", "none", random.Random(1))
        await queue.begin()
        await back_up(servers, "b/1")
        await servers.rebuild()
        await back_up(servers, "b/lost")
        await follow_triage(servers, "--backups b")
        await back_up(servers, "b/2")
        queue.client = await servers.login("shop")
        await queue.publish(20, 20)
        await queue.work(25, 25)
        for directory in ("b/3", "b/4"):
            for source in ("--backups b", "--repo r"):
                await servers.expect(0, f"triage --sys-context sys {source} {LOGIN}")
            await back_up(servers, directory)


@slow
async def dismissed_loss_hides_no_later_one(path: Path) -> None:
    async def dismissal(command: str) -> str:
        await servers.expect(10, command, "run `lifeboat accept ")
        time = json.loads((path / "b/1/lifeboat-system.json").read_text())["ended_at"]
        return "--accept " + shlex.quote(f"shop/{glob.escape(name)}@{time}")

    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, name = await servers.login("shop"), "a'$(id)[x]@1"
        commands = [
            f"triage --sys-context sys --backups b {LOGIN}",
            "audit --sys-context sys --backups b --fail-on critical",
        ]
        await shop.create(name)
        await shop.publish(name, 20)
        await back_up(servers, "b/1")
        await shop.api(f"STREAM.DELETE.{name}")
        await shop.create(name)
        await shop.publish(name, 10)
        commands = [f"{one} {await dismissal(one)}" for one in commands]
        await servers.expect(0, commands[0], "--accept hides all of its backups")
        await back_up(servers, "b/2")
        for command in commands:
            await servers.expect(0, command)
        await shop.api(f"STREAM.PURGE.{name}")
        await back_up(servers, "b/3")
        for command in commands:
            await servers.expect(10, command, "b/2/shop/")
        invalid = f"{commands[0]} --accept ORDERS@2026-03-01"
        await servers.expect(2, invalid, "a date, a time and a zone")
        await servers.expect(
            2, f"{invalid}T00:00:00Z".replace("2026-03", "2200-03"), "future"
        )


@slow
async def login_that_reads_no_messages_in_time_is_unknown(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await add_slow_context(servers, b"$JS.API.STREAM.MSG.GET")
        triage = "triage --sys-context sys --backups b"
        await servers.expect(0, f"{triage} {LOGIN}")
        await servers.expect(11, f"{triage} --context slow", "were not read in time")


@slow
async def new_history_that_outgrows_the_old_one_is_found(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        configs: dict[str, Json] = {"LOG": {}, "RING": {"max_msgs": 10}}
        for directory, rounds in (("b/1", [20]), ("b/2", [5, 40])):
            is_running = servers.processes["n1"].is_running
            await (servers.rebuild() if is_running else servers.start())
            shop = await servers.login("shop")
            for name, config in configs.items():
                await shop.create(name, **config)
            for messages in rounds:
                for name in configs:
                    await shop.publish(name, messages)
                await back_up(servers, f"{directory}-{messages}")
        for source in ("--backups b", "--repo r"):
            result = (await servers.run(f"{TRIAGE} {source} {LOGIN}")).expect(11).json
            assert set(cases_of(result).values()) == {"unknown"}, result


@slow
async def work_and_limits_before_a_restore_are_no_loss(path: Path) -> None:
    async def back_up_and_triage() -> None:
        await servers.expect(0, f"backup system b/{next(numbers)} {servers.logins()}")
        await servers.expect(0, f"triage --sys-context sys --backups b {LOGIN}")

    async def limit(messages: int) -> None:
        config = (await shop.api("STREAM.INFO.LOG"))["config"]
        await shop.api("STREAM.UPDATE.LOG", config | {"max_msgs": messages})

    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, numbers = await servers.login("shop"), itertools.count()
        queue = Stream(shop, "JOBS", "queue", "none", random.Random(1))
        await queue.begin()
        await shop.create("LOG", max_msgs=6)
        await shop.create("KEY", max_msgs_per_subject=1)
        for name in ("LOG", "KEY"):
            await shop.publish(name, 10)
        await back_up_and_triage()
        servers.stop()
        await servers.start()
        shop = queue.client = await servers.login("shop")
        await limit(8)
        await queue.work(15, 15)
        for name in ("LOG", "KEY"):
            await shop.publish(name, 10)
        await back_up_and_triage()
        await limit(100)
        await back_up_and_triage()
        await servers.rebuild()
        await follow_triage(servers, "--backups b")
        await back_up_and_triage()
        queue.client = await servers.login("shop")
        await queue.publish(3, 3)
        await back_up_and_triage()
