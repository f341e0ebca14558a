"""Generated copies and upstreams that are both restored, from backups of two nights.

A restore may succeed only if the copy then gets each message of its upstream once. That
holds for a repeated restore too.
"""

import shutil
from pathlib import Path
from random import Random

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.commands.restore.generated_survivors import (
    SEED,
    Copy,
    check_passed,
    publish_all,
)
from lifeboat_tests.commands.triage.copies import ACCOUNTS
from lifeboat_tests.support.servers import Servers

#: What happens to an upstream after the first night. These keep its history.
KEEPING = ("idle", "purged", "deleted")
FATES = (*KEEPING, "grown and purged", "created again", "created again")
#: With the second, the newest point is that of empty servers.
POINTS = ("last-good", "last-good after a wipe")
#: Directories of single backups. They name the stream that is from the first night.
MIXTURES = ("old upstream", "old copy")


class Pair:
    def __init__(self, number: int, fate: str, route: str, random: Random) -> None:
        account = random.choice(ACCOUNTS) if route in POINTS else "shop"
        is_mirror, is_emptied = random.random() < 0.5, random.random() < 0.4
        self.copy = Copy(
            f"C{number}", f"U{number}", account, is_mirror, is_emptied, route
        )
        self.fate = fate
        #: Whether the copy is created after the first night.
        self.is_late = route != "old copy" and (
            fate == "created again" or (fate != "deleted" and random.random() < 0.3)
        )

    def __repr__(self) -> str:
        return f"seed {SEED}: {self.copy}, {self.fate}, late: {self.is_late}"

    def is_due(self) -> bool:
        """Nothing shows what a copy has taken and removed after the first night."""
        copy = self.copy
        if copy.route == "old copy":
            return self.fate != "created again"
        # Up to 2.14, the backup of a source needs the upstream to find its position.
        lacks_position = (self.fate, copy.route) == ("deleted", "old upstream")
        is_unknown = copy.is_emptied and (self.is_late or lacks_position)
        return self.fate in KEEPING and not is_unknown

    def expected_codes(self) -> tuple[int, ...]:
        """The wipe is the second incident of an upstream that had lost messages."""
        if "wipe" in self.copy.route and self.fate not in ("idle", "deleted"):
            return (15,)
        return (0,) if self.is_due() else (0, 12)

    async def catch_up(self, servers: Servers, is_new: bool) -> None:
        copy = self.copy
        shop, client = await servers.login("shop"), await servers.login(copy.account)
        if is_new:
            await copy.create(client)
        due = set(await shop.read(copy.upstream)) - set(copy.taken)
        await client.wait_for(copy.name, list(due))
        if copy.is_emptied:
            copy.taken += await client.read(copy.name)
            await client.api(f"STREAM.PURGE.{copy.name}")

    async def meet_fate(self, servers: Servers, random: Random) -> None:
        shop, name = await servers.login("shop"), self.copy.upstream
        if self.fate == "created again":
            await shop.api(f"STREAM.DELETE.{name}")
            await shop.create(name)
            await shop.publish(name, random.choice([2, 6, 8]))
        elif self.fate == "grown and purged":
            await shop.publish(name, 2)
        if self.copy.route != "old copy":
            await self.catch_up(servers, self.is_late)
        if self.fate.endswith("purged"):
            await shop.api(f"STREAM.PURGE.{name}")
        elif self.fate == "deleted":
            await shop.api(f"STREAM.DELETE.{name}")

    def command(self, servers: Servers) -> str:
        copy = self.copy
        if copy.route in POINTS:
            names = (
                f"--include shop/{copy.upstream} --include {copy.account}/{copy.name}"
            )
            repository = "wiped" if "wipe" in copy.route else "r"
            source = f"--repo {repository} --at last-good --resume"
            return f"lifeboat restore system {source} {names} {servers.logins()}"
        order = (copy.upstream, copy.name)[:: 1 if copy.route == "old upstream" else -1]
        for night, name in enumerate(order, 1):
            saved = servers.directory / f"b{night}/shop/{name}"
            records = shutil.ignore_patterns("lifeboat-part.json", "*-account.json")
            shutil.copytree(saved, servers.directory / copy.name / name, ignore=records)
        return f"lifeboat restore account {copy.name} --context shop"


async def save(servers: Servers, *targets: str) -> None:
    for target in targets:
        allowed = "--allow-deletions '*/C*' --allow incident" * target.startswith(
            "--repo"
        )
        await servers.expect(0, f"backup system {target} {servers.logins()} {allowed}")


async def check(path: Path, version: str) -> None:
    random = Random(f"{SEED} {version}")
    kinds = [(fate, route) for route in (*POINTS, *POINTS, *MIXTURES) for fate in FATES]
    kinds = [one for one in kinds if one != ("deleted", "old copy")]
    pairs = [Pair(number, *kind, random) for number, kind in enumerate(kinds)]
    async with Servers(path, accounts=ACCOUNTS, version=version) as servers:
        await servers.start()
        shop = await servers.login("shop")
        for pair in pairs:
            await shop.create(pair.copy.upstream)
        await publish_all(servers, {one.copy.upstream: 6 for one in pairs}, [])
        for pair in (one for one in pairs if not one.is_late):
            await pair.catch_up(servers, True)
        await save(servers, "b1", "--repo r")
        for pair in pairs:
            await pair.meet_fate(servers, random)
        await save(servers, "b2", "--repo r")
        await servers.rebuild()
        shutil.copytree(path / "r", path / "wiped")
        await save(servers, "--repo wiped")

        passed = []
        for pair in pairs:
            command = pair.command(servers)
            for _ in range(2 if pair.copy.route in POINTS else 1):
                result = await servers.run(command)
                case = f"{pair}: {result}"
                assert result.code in pair.expected_codes(), case
                passed += [(pair.copy, case)] if result.code == 0 else []
        refused = {one.copy.name for one in pairs} - {copy.name for copy, _ in passed}
        assert len(refused) > len(pairs) / 4, (SEED, refused)
        await check_passed(servers, passed)


@slow
async def restores_from_two_nights_agree_with_a_model(path: Path) -> None:
    await check(path, "2.15.1")


@slow
async def restores_from_two_nights_agree_with_that_model_on_2_12(path: Path) -> None:
    await check(path, "2.12.8")
