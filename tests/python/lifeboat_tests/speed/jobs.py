"""The commands that are timed, in their order. Each leaves what the next one needs.

`b` is a backup of the account from before, and `repo` a repository. `out` is empty.
"""

import shlex
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from lifeboat_tests.speed import accounts
from lifeboat_tests.speed.accounts import Size, delete_streams, purge_streams
from lifeboat_tests.support.plain import Plain

MODULES = f"{shlex.quote(sys.executable)} -m lifeboat_tests.speed"
SAVE_CHUNKS = f"{MODULES}.chunk_mover backup account out LOGIN"
SEND_CHUNKS = f"{MODULES}.chunk_mover restore account chunks LOGIN"
PUBLISH = f"{MODULES}.plain_client publish"


@dataclass(frozen=True)
class Job:
    """LOGIN and SYSTEM stand for the options to connect."""

    arguments: str
    damage: Callable[[Plain], Awaitable[None]] = accounts.change_nothing
    baseline: str | None = None

    @property
    def is_online(self) -> bool:
        return "LOGIN" in self.arguments


@dataclass(frozen=True)
class Workload:
    name: str
    fill: Callable[[Plain, Size], Awaitable[None]]
    jobs: list[Job]


TRANSFERS = [
    Job("backup account out LOGIN", baseline=SAVE_CHUNKS),
    Job("backup account --repo out LOGIN", baseline=SAVE_CHUNKS),
    Job("restore account b LOGIN", delete_streams, SEND_CHUNKS),
    Job("restore account --repo repo LOGIN", delete_streams, SEND_CHUNKS),
    Job("audit --backups b --fail-on never LOGIN"),
    Job("triage --apply --yes --backups b SYSTEM LOGIN", delete_streams, SEND_CHUNKS),
    Job("restore test b --artifacts out"),
    Job("verify b"),
    Job("info b"),
    Job("repo list --repo repo"),
    Job("repo verify --repo repo"),
    Job("repo export out --repo repo"),
    Job("repo prune --keep 1d --repo repo"),
]

WORKLOADS = [
    Workload(
        "messages",
        accounts.add_large_stream,
        [
            *TRANSFERS,
            Job("cat b/S0"),
            Job("convert b/S0 out --to block"),
            Job("extract b/S0 out"),
            Job("salvage b/S0 --out out"),
            Job("restore consumer b/S0 worker LOGIN", accounts.delete_consumer),
            Job("republish b/S0 LOGIN", purge_streams, f"{PUBLISH} b/S0 LOGIN"),
            Job("republish b/S0 --from 3 --to 3 --no-tally LOGIN"),
        ],
    ),
    Workload(
        "streams",
        accounts.add_small_streams,
        [
            *TRANSFERS,
            Job("backup system out SYSTEM LOGIN", baseline=SAVE_CHUNKS),
            Job("config save out LOGIN"),
            Job("drill init out/drills LOGIN"),
            Job(
                "config apply files LOGIN",
                delete_streams,
                f"{MODULES}.plain_client create files LOGIN",
            ),
        ],
    ),
    Workload(
        "keys",
        accounts.add_keys,
        [
            Job(
                "restore keys b/KV_shop '>' LOGIN",
                purge_streams,
                f"{PUBLISH} b/KV_shop LOGIN",
            ),
            Job("restore keys b/KV_shop 7 LOGIN"),
        ],
    ),
    Workload(
        "objects",
        accounts.add_objects,
        [
            Job(
                "restore objects b/OBJ_files '*' LOGIN",
                purge_streams,
                f"{PUBLISH} b/OBJ_files LOGIN",
            ),
            Job("restore objects b/OBJ_files 7 LOGIN"),
        ],
    ),
]
