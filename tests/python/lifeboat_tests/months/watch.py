"""The jobs with which a team watches its cluster, and what they have reported."""

import enum
import re
import shutil

from lifeboat_tests.months.site import Site
from lifeboat_tests.support.jwts import Json

LOGINS = "--sys-context sys --context shop"
AUDIT = "audit --fail-on warning --max-lag 100"
#: The days take turns.
CHECKS = [
    f"{AUDIT} {LOGINS} --backups nightly",
    f"triage {LOGINS} --backups nightly --repo repo --time-limit 2m",
    # After a restart of all servers, only a login could rule out a rollback.
    f"{AUDIT} --sys-context sys --backups nightly --repo repo --allow no-login",
]
KEPT_NIGHTS = 7
#: The result, and three more.
MAX_LINES = 4


class Report(enum.Enum):
    NAMED = "named"
    NOT_CHECKED = "not checked"
    CLEAN = "clean"


def report_about(stream: str, result: Json) -> Report:
    """Reads the JSON of an audit or a triage."""
    findings = result.get("findings", [])
    named = [row.get("stream") for row in findings if row["kind"].endswith("-gone")]
    cases = [
        row for row in result["streams"] if row.get("case", "healthy") != "healthy"
    ]
    if stream in named + [row["stream"] for row in cases]:
        return Report.NAMED
    is_listed = any(stream in row["what"] for row in result["unchecked"])
    return Report.NOT_CHECKED if is_listed else Report.CLEAN


class Watch:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.alarms: list[str] = []
        self.day = "day 0"

    async def start(self) -> None:
        await self.run(f"backup system --repo repo {LOGINS}")
        await self.back_up(0)
        self.continuous = await self.site.spawn(
            f"lifeboat backup system --repo repo --every 3s {LOGINS} >points.log 2>&1"
        )

    async def run(self, arguments: str) -> str:
        result = await self.site.run(f"lifeboat {arguments}")
        output = result.stdout + result.stderr
        if result.code != 0 or re.search("^warning", output, re.MULTILINE):
            self.alarms.append(
                f"{self.day}: exit code {result.code} of {arguments}:\n{output}"
            )
        return result.stdout if result.code == 0 else ""

    async def check(self, day: int) -> None:
        output = await self.run(CHECKS[day % len(CHECKS)])
        if len(output.splitlines()) > MAX_LINES:
            self.alarms.append(f"{self.day}: too many lines:\n{output}")

    async def back_up(self, day: int) -> None:
        await self.run(f"backup system nightly/{day} {LOGINS}")
        if day >= KEPT_NIGHTS:
            shutil.rmtree(
                self.site.directory / f"nightly/{day - KEPT_NIGHTS}", ignore_errors=True
            )

    async def end_month(self) -> None:
        await self.run(
            f"restore test --repo repo --replicas 1 --server-version {self.site.version}"
        )
        await self.run("repo prune --repo repo --keep 10s")
        listed = await self.site.expect(0, "repo list --repo repo/accounts/shop --json")
        self.alarms += [
            f"incident: {incident}" for incident in listed.json["incidents"]
        ]
        log = (self.site.directory / "points.log").read_text()
        self.alarms += re.findall("^warning.*", log, re.MULTILINE)
        assert self.continuous.returncode is None, "the continuous backup has ended"

    async def find_loss(self, stream: str) -> list[Report]:
        """Returns the reports of the checks that have a login."""
        results = [
            await self.site.run(f"lifeboat {check} --json") for check in CHECKS[:2]
        ]
        self.site.write("loss.json", "\n".join(result.stdout for result in results))
        return [report_about(stream, result.json) for result in results]
