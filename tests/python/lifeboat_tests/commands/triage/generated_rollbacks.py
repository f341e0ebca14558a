"""Generated buckets with copies, of which some are rolled back. A model says what each lacks."""

import json
import os
import shutil
from base64 import b64decode
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.accounts import TRIAGE, cases_of, unchecked_streams
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until
from lifeboat_tests.support.servers import Servers

SEED = int(os.environ.get("SEED", "1"))
BUCKETS = 24


@dataclass
class Bucket:
    name: str
    history: int
    is_rolled_back: bool
    #: The values that each key would have without the rollback.
    values: dict[str, list[str]] = field(default_factory=dict)
    #: Which keys each copy takes.
    copies: dict[str, str] = field(default_factory=dict)
    writes: int = 0

    async def create(self, shop: Plain, random: Random) -> None:
        limits: Json = {"max_msgs_per_subject": self.history, "allow_rollup_hdrs": True}
        await shop.create(self.name, **limits)
        for kind in random.sample(["mirror", "sources"], random.randint(0, 2)):
            name, keys = f"{self.name}_{kind}", random.choice(["*", "*", "k0"])
            link = {"name": self.name, "filter_subject": f"{self.name}.{keys}"}
            config: Json = {"name": name, kind: link if kind == "mirror" else [link]}
            if kind == "sources" and random.random() < 0.5:
                config["subjects"] = [f"{name}.>"]
            await shop.api(f"STREAM.CREATE.{name}", config | limits)
            self.copies[name] = keys

    async def write(self, shop: Plain, random: Random, most: int) -> None:
        keys = random.sample(range(8), random.randint(1, 4))
        for key in random.choices(keys, k=random.randint(1, most)):
            self.writes += 1
            value, is_rollup = f"k{key} {self.writes}", random.random() < 0.1
            headers = {"Nats-Rollup": "sub"} if is_rollup else None
            subject = f"{self.name}.k{key}"
            await shop.client.request(subject, value.encode(), 10, headers=headers)
            earlier = [] if is_rollup else self.values.get(subject, [])
            self.values[subject] = [*earlier, value][-self.history :]

    def expected(self) -> set[str]:
        return {value for own in self.values.values() for value in own}


async def wait_for_copies(shop: Plain, buckets: list[Bucket]) -> None:
    """Waits until each copy has connected, and has passed the last message for it."""

    async def probe() -> None:
        info = await shop.api(f"STREAM.INFO.{name}")
        link = info.get("mirror") or info["sources"][0]
        assert link["active"] >= 0, info
        newest = await shop.api(f"STREAM.MSG.GET.{bucket.name}", last)
        own = await shop.api(f"STREAM.MSG.GET.{name}", last)
        assert not newest or (own and position(own) >= position(newest)), (own, newest)

    for bucket in buckets:
        for name, keys in bucket.copies.items():
            last: Json = {"last_by_subj": f"{bucket.name}.{keys}"}
            await until(probe)


def position(response: Json) -> int:
    """Returns the sequence that a message has in its bucket."""
    headers = b64decode(response["message"].get("hdrs", "")).decode()
    source = headers.partition("Nats-Stream-Source: ")[2].split()
    return int(source[1] if source else response["message"]["seq"])


async def find_harmed(shop: Plain, buckets: list[Bucket]) -> set[str]:
    harmed = set()
    for bucket in buckets:
        stored = set(await shop.read(bucket.name))
        harmed |= {bucket.name} if bucket.expected() - stored else set()
        for name, keys in bucket.copies.items():
            due = {one for one in stored if keys in ("*", one.split()[0])}
            harmed |= {name} if due - set(await shop.read(name)) else set()
    return harmed


@slow
async def triage_agrees_with_a_model_of_rollbacks(path: Path) -> None:
    async def write_all(most: int) -> None:
        shop = await servers.login("shop")
        await wait_for_copies(shop, buckets)
        for bucket in buckets:
            await bucket.write(shop, random, most)
        await wait_for_copies(shop, buckets)

    random = Random(SEED)
    buckets = [
        Bucket(f"KV_{number}", random.choice([1, 1, 2, 5]), number % 3 > 0)
        for number in range(BUCKETS)
    ]
    streams = path / "n1/jetstream/shop/streams"
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        await servers.start()
        shop = await servers.login("shop")
        for bucket in buckets:
            await bucket.create(shop, random)
        await write_all(20)
        servers.stop()
        shutil.copytree(streams, path / "snapshot")
        await servers.start()
        await write_all(6)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.stop()
        for bucket in (one for one in buckets if one.is_rolled_back):
            shutil.rmtree(streams / bucket.name)
            shutil.copytree(path / "snapshot" / bucket.name, streams / bucket.name)
        await servers.start()
        await write_all(25)
        harmed = await find_harmed(await servers.login("shop"), buckets)
        options = "--context shop --backups b --time-limit 2m"
        result = (await servers.run(f"{TRIAGE} {options}")).json
    cases, text = cases_of(result), json.dumps(result["streams"], indent=1)
    healthy = {name[len("shop/") :] for name in cases if cases[name] == "healthy"}
    kept = [one for one in buckets if not one.is_rolled_back]
    whole = {name for one in kept for name in (one.name, *one.copies)}
    assert len(harmed) > BUCKETS / 3 and not harmed & whole, (SEED, harmed)
    assert whole <= healthy, f"seed {SEED}: alarms for {whole - healthy}: {text}"
    # A key that is gone altogether can have been deleted and compacted.
    undecided = unchecked_streams(result, "clients have deleted the keys")
    missed = harmed & healthy
    assert missed <= undecided, f"seed {SEED}: missed {missed}: {text}"
    assert len(missed) <= len(harmed) / 4, (SEED, missed, harmed)
