"""Generated buckets that clients use and compact. Some are purged, and then grow again."""

import asyncio
import json
import os
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from nats.js import JetStreamContext
from nats.js.kv import KeyValue

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of
from lifeboat_tests.support.fixtures import follow_triage
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.servers import Servers

SEED = int(os.environ.get("SEED", "1"))
BUCKETS = 24
#: Points record fewer keys than a large bucket has.
SMALL, LARGE = 20, 150


@dataclass
class Bucket:
    name: str
    size: int
    history: int
    is_purged: bool
    is_compacted: bool
    has_grown: bool
    client: KeyValue = field(repr=False)
    keys: list[str] = field(default_factory=list, repr=False)
    #: The updates and deletions since its backup.
    writes: int = 0

    async def fill(self, random: Random) -> None:
        groups = random.sample(["user", "other", "deleted"], 3)
        for group in ["cold", *groups] if random.random() < 0.7 else groups:
            for number in range(1 if group == "cold" else self.size):
                for _ in range(min(2, self.history)):
                    await self.client.put(f"{group}.{number}", b"1")
                if group == "deleted":
                    await self.client.delete(f"{group}.{number}")
                elif group == "other":
                    self.keys.append(f"{group}.{number}")

    async def work(self, client: JetStreamContext, random: Random) -> None:
        if self.is_compacted:
            # By default, clients keep the recent markers, and remove only the values.
            await self.client.purge_deletes(olderthan=random.choice([-1, 3600]))
        if self.is_purged:
            subject = f"$KV.{self.name}.user.>"
            await client.purge_stream(f"KV_{self.name}", subject=subject)
            is_reset = self.has_grown and self.history > 1 and random.random() < 0.5
            for number in range(self.size if is_reset else 0):
                await self.client.put(f"user.{number}", b"default")
        self.writes = random.choice([0, 3, 2 * self.size])
        for key in random.choices(self.keys, k=self.writes):
            if random.random() < 0.5:
                await self.client.put(key, b"2")
            else:
                await self.client.delete(key)
        for number in range(3 * self.size if self.has_grown else 0):
            await self.client.put(f"new.{number}", b"1")


async def create(client: JetStreamContext, number: int, random: Random) -> Bucket:
    """Each 16 buckets have all combinations."""
    flags = [bool(number & bit) for bit in (1, 2, 4)]
    name, size = f"b{number}x", LARGE if number & 8 else SMALL
    limits: Json = {"history": random.choice([1, 5]), "ttl": random.choice([0, 86400])}
    own = await client.create_key_value(bucket=name, **limits)
    return Bucket(name, size, limits["history"], flags[0], flags[1], flags[2], own)


@slow
async def triage_and_points_agree_with_a_model_of_purges(path: Path) -> None:
    async def save(directory: str) -> None:
        recipient = os.environ["AGE_KEYS"].split()[0]
        for target in (directory, "--repo r", f"--repo e --recipient {recipient}"):
            await servers.expect(
                0, f"backup system {target} {servers.logins()} --allow incident"
            )

    async def judge(options: str, found: list[Bucket]) -> None:
        """Other purges have to be named as not checked, and other buckets healthy."""
        result = (await servers.run(f"{TRIAGE} --time-limit 2m {options}")).json
        cases, unchecked = cases_of(result), json.dumps(result["unchecked"])
        for one in buckets:
            line = [own for own in result["streams"] if one.name in own["stream"]]
            text = f"seed {SEED}, {options}: {one}: {line}, {unchecked}"
            is_healthy = cases[f"shop/KV_{one.name}"] == "healthy"
            name = one.name if "--context" in options else "shop were rolled back"
            if not one.is_purged:
                assert is_healthy, text
            elif is_healthy and one.writes >= one.size:
                # As many deletions and a compaction would look the same.
                assert name in unchecked or one.name in held, text
            elif is_healthy:
                assert one not in found and name in unchecked, text

    random, held = Random(SEED), ""
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        buckets = [await create(client, number, random) for number in range(BUCKETS)]
        for one in buckets:
            await one.fill(random)
        await save("b/1")
        for one in buckets:
            await one.work(client, random)
        smaller = [one for one in buckets if not one.has_grown]
        # Without a login, a purge can pass for the compaction of the saved markers.
        counted = [one for one in smaller if one.is_compacted]
        for source in ("--backups b", "--repo r", "--repo e"):
            await judge(source, counted)
            is_blind = source == "--repo e"
            await judge(f"{source} --context shop", smaller if is_blind else buckets)
        await save("b/2")
        for repository in "re":
            prune = f"repo prune --repo {repository}/accounts/shop --keep-from 2 --dry-run --json"
            held += json.dumps((await servers.expect(0, prune)).json["holds"])
        for source in ("--backups b", "--repo r"):
            await judge(source, counted)
            await judge(f"{source} --context shop", buckets)
        # A point compares only its own keys, and has no place for doubts.
        buckets = [one for one in buckets if not (one.is_purged and one.has_grown)]
        await judge("--repo e --context shop", buckets)


@slow
async def compaction_during_points_is_no_incident(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        client = (await servers.login("shop")).client.jetstream()
        keys = await client.create_key_value(bucket="keys")
        for number in range(2000):
            await keys.put(f"k{number}", b"1")
            if number % 4:
                await keys.delete(f"k{number}")
        backup = f"backup system --repo r {servers.logins()}"
        await servers.expect(0, backup)
        compaction = asyncio.create_task(compact(client, 2000))
        while not compaction.done():
            await servers.expect(0, backup)
        await compaction
        await servers.expect(0, backup)
        assert (await keys.status()).values == 500
        (await servers.run(f"{TRIAGE} --time-limit 2m --repo r")).expect(0)
        listed = await servers.expect(0, "repo list --repo r/accounts/shop --json")
        assert not listed.json["incidents"], listed.stdout


async def compact(client: JetStreamContext, keys: int) -> None:
    for number in (one for one in range(keys) if one % 4):
        await client.purge_stream("KV_keys", subject=f"$KV.keys.k{number}")
        await asyncio.sleep(0.002)


@slow
async def newer_backup_in_another_place_hides_no_loss(path: Path) -> None:
    """Directories and repositories are from before a loss, or from after it."""
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, logins = await servers.login("shop"), servers.logins()
        for stream in ("PURGED", "WIPED", "WHOLE"):
            await shop.create(stream)
        payloads = {name: await shop.publish(name, 10) for name in await shop.streams()}
        for target in ("early", "--repo before"):
            await servers.expect(0, f"backup system {target} {logins}")
        await shop.api("STREAM.PURGE.PURGED")
        await shop.api("STREAM.DELETE.WIPED")
        await shop.create("WIPED")
        for target in ("--repo before", "late", "--repo after"):
            code = 10 if target == "--repo before" else 0
            await servers.expect(code, f"backup system {target} {logins}")
        places = (
            "--backups late --repo before",
            "--repo before --repo after",
            "--backups early --repo after",
        )
        for place in places:
            result = await servers.run(f"lifeboat triage --json {place} {logins}")
            cases = cases_of(result.expect(10).json)
            assert [name for name in cases if cases[name] == "healthy"] == [
                "shop/WHOLE"
            ]
        await follow_triage(servers, f"{places[0]} --context shop")
        for stream, own in payloads.items():
            assert await shop.read(stream) == own, stream
