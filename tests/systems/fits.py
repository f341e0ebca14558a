"""Generated copies, which are restored after their upstreams have met different fates.

A restore may succeed only if the copy then gets each message of its upstream once.
"""

from __future__ import annotations

import os
import shutil
from collections import Counter
from dataclasses import dataclass, field
from itertools import cycle, islice
from pathlib import Path
from random import Random

from copies import ACCOUNTS
from jwts import Json
from plain import Plain
from servers import VERSION, Servers, upstream

SEED = int(os.environ.get("SEED", "1"))
UPSTREAMS = 15
#: These keep the history of the upstream.
KEEPING = ("kept", "purged", "restored")
FATES = (*KEEPING, "rolled back", "created again")
#: The last route has no login for the account of the upstream.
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

    def command(self, servers: Servers) -> str:
        part, login = f"b/{self.account}", f"--context {self.account}"
        if self.route == "stream":
            return f"lifeboat restore stream {part}/{self.name} {login}"
        if self.route == "account":
            return f"lifeboat restore account {part} --include {self.name} {login}"
        logins = servers.logins(
            *(ACCOUNTS if self.route == "system" else [self.account])
        )
        selection = f"--include {self.account}/{self.name}"
        return f"lifeboat restore system b --resume {selection} {logins}"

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
            result = await servers.run(copy.command(servers))
            case = f"seed {SEED}: {copy}, {fates[copy.upstream]}: {result}"
            is_due = fates[copy.upstream] in KEEPING and copy.can_be_checked()
            assert result.code in ((0,) if is_due else (0, 12)), case
            if result.code == 0:
                passed.append((copy, case))
            if copy.route == "system" and "other messages there now" in result.stderr:
                (await servers.run(copy.command(servers))).expect(12)
        assert len(copies) / 4 < len(passed) < len(copies) * 3 / 4, (SEED, passed)

        await publish_all(servers, counts(10), [copy for copy, _ in passed])
        clients = {name: await servers.login(name) for name in ACCOUNTS}
        for copy, case in passed:
            own = Counter(copy.taken + await clients[copy.account].read(copy.name))
            due = await clients["shop"].read(copy.upstream)
            assert all(own[payload] == 1 for payload in due), (case, own, due)


async def restores_of_copies_agree_with_a_model_of_upstreams(path: Path) -> None:
    await check(path, VERSION)


async def restores_of_copies_agree_with_that_model_on_2_12(path: Path) -> None:
    await check(path, "2.12.8")
