"""Generated copies and upstreams, of which one stays and the other is restored.

A restore may succeed only if the copy then gets each message of its upstream once.
"""

import os
import shutil
from collections import Counter
from dataclasses import dataclass, field
from itertools import cycle, islice
from pathlib import Path
from random import Random

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers, upstream

SEED = int(os.environ.get("SEED", "1"))
UPSTREAMS = 15
#: These keep the history of the upstream.
KEEPING = ("kept", "purged", "restored")
FATES = (*KEEPING, "rolled back", "created again")
#: The last route has only the login of the restored stream.
ROUTES = ("stream", "account", "system", "system", "own system")


@dataclass
class Copy:
    name: str
    upstream: str
    account: str
    is_mirror: bool
    is_emptied: bool
    route: str
    #: What it had before it was emptied.
    taken: list[str] = field(default_factory=list)

    async def create(self, client: Plain) -> None:
        link = {"name": self.upstream}
        if self.account != "shop":
            link = upstream(self.account, "shop", self.upstream)
        config: Json = {"mirror": link} if self.is_mirror else {"sources": [link]}
        await client.api(f"STREAM.CREATE.{self.name}", {"name": self.name, **config})

    def command(self, servers: Servers, account: str, stream: str) -> str:
        """Restores it or its upstream."""
        part, login = f"b/{account}", f"--context {account}"
        if self.route == "stream":
            return f"lifeboat restore stream {part}/{stream} {login}"
        if self.route == "account":
            return f"lifeboat restore account {part} --include {stream} {login}"
        logins = servers.logins(*(ACCOUNTS if self.route == "system" else [account]))
        return (
            f"lifeboat restore system b --resume --include {account}/{stream} {logins}"
        )

    def can_be_checked(self) -> bool:
        return self.account == "shop" or self.route == "system"


async def publish_all(
    servers: Servers, counts: dict[str, int], copies: list[Copy]
) -> None:
    """Waits until these copies have the last new message of their upstreams."""
    clients = {name: await servers.login(name) for name in ACCOUNTS}
    new = {name: await clients["shop"].publish(name, n) for name, n in counts.items()}
    for copy in copies:
        await clients[copy.account].wait_for(copy.name, new[copy.upstream][-1:])


async def save_and_delete(servers: Servers, copies: list[Copy]) -> None:
    clients = {name: await servers.login(name) for name in ACCOUNTS}
    for copy in (one for one in copies if one.is_emptied):
        copy.taken = await clients[copy.account].read(copy.name)
        await clients[copy.account].api(f"STREAM.PURGE.{copy.name}")
    await servers.expect(0, f"backup system b {servers.logins()}")
    for copy in copies:
        await clients[copy.account].api(f"STREAM.DELETE.{copy.name}")


async def meet_fates(servers: Servers, fates: dict[str, str]) -> None:
    streams = servers.directory / "n1/jetstream/shop/streams"
    servers.stop()
    for name in (name for name, fate in fates.items() if fate == "rolled back"):
        shutil.rmtree(streams / name)
        shutil.copytree(servers.directory / "snapshot" / name, streams / name)
    await servers.start()
    shop = await servers.login("shop")
    for name, fate in fates.items():
        if fate == "purged":
            await shop.api(f"STREAM.PURGE.{name}")
        elif fate == "restored":
            await shop.api(f"STREAM.DELETE.{name}")
            await servers.expect(0, f"restore stream b/shop/{name} --context shop")
        elif fate == "created again":
            await shop.api(f"STREAM.DELETE.{name}")
            await shop.create(name)


async def check(path: Path, version: str) -> None:
    def counts(*choices: int) -> dict[str, int]:
        return {name: random.choice(choices) for name in fates}

    random = Random(f"{SEED} {version}")
    fates = {f"U{n}": fate for n, fate in enumerate(islice(cycle(FATES), UPSTREAMS))}
    copies = [
        Copy(
            f"{name}_{number}",
            name,
            account=random.choice(ACCOUNTS),
            is_mirror=random.random() < 0.5,
            is_emptied=random.random() < 0.3,
            route=random.choice(ROUTES),
        )
        for name in fates
        for number in range(2)
    ]
    async with Servers(path, accounts=ACCOUNTS, version=version) as servers:
        await servers.start()
        clients = {name: await servers.login(name) for name in ACCOUNTS}
        for name in fates:
            await clients["shop"].create(name)
        await publish_all(servers, counts(1, 4), [])
        servers.stop()
        shutil.copytree(path / "n1/jetstream/shop/streams", path / "snapshot")
        await servers.start()
        clients = {name: await servers.login(name) for name in ACCOUNTS}
        for copy in copies:
            await copy.create(clients[copy.account])
        await publish_all(servers, counts(2, 4), copies)
        await save_and_delete(servers, copies)
        await meet_fates(servers, fates)
        await publish_all(servers, counts(0, 1, 10, 10), [])

        passed = []
        for copy in copies:
            command = copy.command(servers, copy.account, copy.name)
            result = await servers.run(command)
            case = f"seed {SEED}: {copy}, {fates[copy.upstream]}: {result}"
            is_due = fates[copy.upstream] in KEEPING and copy.can_be_checked()
            assert result.code in ((0,) if is_due else (0, 12)), case
            if result.code == 0:
                passed.append((copy, case))
            if copy.route == "system" and "other messages there now" in result.stderr:
                (await servers.run(command)).expect(12)
        assert len(copies) / 4 < len(passed) < len(copies) * 3 / 4, (SEED, passed)

        await check_passed(servers, passed)


async def check_passed(servers: Servers, passed: list[tuple[Copy, str]]) -> None:
    copies = [copy for copy, _ in passed]
    await publish_all(servers, {copy.upstream: 10 for copy in copies}, copies)
    clients = {name: await servers.login(name) for name in ACCOUNTS}
    for copy, case in passed:
        own = Counter(copy.taken + await clients[copy.account].read(copy.name))
        due = await clients["shop"].read(copy.upstream)
        assert all(own[payload] == 1 for payload in due), (case, own, due)


async def outlive_backup(
    servers: Servers, copy: Copy, fate: str, random: Random
) -> None:
    shop, client = await servers.login("shop"), await servers.login(copy.account)
    if fate in ("copied later", "created again"):
        await client.api(f"STREAM.DELETE.{copy.name}")
        if fate == "created again":
            await shop.api(f"STREAM.DELETE.{copy.upstream}")
            await shop.create(copy.upstream)
            await shop.publish(copy.upstream, random.choice([2, 6, 8]))
        await copy.create(client)
    elif fate != "idle":
        await shop.publish(copy.upstream, 2)
    await client.wait_for(copy.name, await shop.read(copy.upstream))
    if fate == "grown and trimmed":
        for sequence in (7, 8):
            await client.api(f"STREAM.MSG.DELETE.{copy.name}", {"seq": sequence})


async def check_survivors(path: Path, version: str) -> None:
    random = Random(f"{SEED} {version}")
    harmless = ("idle", "copied later")
    fates = (*harmless, "grown", "grown and trimmed", "created again", "created again")
    copies = []
    for number, fate in enumerate(fates * 4):
        route = random.choice(ROUTES)
        account = random.choice(ACCOUNTS) if "system" in route else "shop"
        is_mirror = number // len(fates) % 2 == 0
        copy = Copy(f"C{number}", f"U{number}", account, is_mirror, False, route)
        copies.append((copy, fate))
    async with Servers(path, accounts=ACCOUNTS, version=version) as servers:
        await servers.start()
        clients = {name: await servers.login(name) for name in ACCOUNTS}
        for copy, _ in copies:
            await clients["shop"].create(copy.upstream)
            await copy.create(clients[copy.account])
        counts = {copy.upstream: 6 for copy, _ in copies}
        await publish_all(servers, counts, [copy for copy, _ in copies])
        await servers.expect(0, f"backup system b {servers.logins()}")
        passed = []
        for copy, fate in copies:
            await outlive_backup(servers, copy, fate, random)
            await clients["shop"].api(f"STREAM.DELETE.{copy.upstream}")
            restore = copy.command(servers, "shop", copy.upstream)
            result = await servers.run(restore)
            case = f"seed {SEED}: {copy}, {fate}: {result}"
            # From 2.15 on, a source copies a restored stream again.
            is_kept = copy.can_be_checked() and version.startswith("2.12")
            is_due = fate in harmless and (copy.is_mirror or is_kept)
            assert result.code in ((0,) if is_due else (12, 15)), case
            if result.code == 15:
                assert copy.upstream not in await clients["shop"].streams(), case
                (await servers.run(f"{restore} --allow harmed-copies")).expect(0)
            passed += [(copy, case)] if is_due else []
            only = f"--include shop/{copy.upstream} {servers.logins()}"
            result = await servers.run(f"lifeboat restore system b --resume {only}")
            case = f"seed {SEED}, repeated: {copy}, {fate}: {result}"
            assert result.code in ((0,) if is_due else (0, 12)), case
            passed += [(copy, case)] if result.code == 0 else []
        await check_passed(servers, passed)


@slow
async def restores_of_upstreams_agree_with_a_model_of_survivors(path: Path) -> None:
    await check_survivors(path / "new", "2.15.1")
    await check_survivors(path / "old", "2.12.8")


@slow
async def restores_of_copies_agree_with_a_model_of_upstreams(path: Path) -> None:
    await check(path, VERSION)


@slow
async def restores_of_copies_agree_with_that_model_on_2_12(path: Path) -> None:
    await check(path, "2.12.8")
