"""Draws a right runbook. Its lines run in `sh`, in the work directory of the drill."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from lifeboat_tests.generated.account import Account, Stream

SAVE_CONFIG = "lifeboat config save config --positions"
APPLY_CONFIG = "lifeboat config apply config"
BACKUP = "lifeboat backup account backup"
RESTORE = "lifeboat restore account backup"
EARLIER_BACKUP = [
    "lifeboat config save earlier-config --positions",
    "lifeboat backup account earlier-backup",
]


@dataclass
class Runbook:
    style: str
    backup: list[str]
    restore: list[str]
    has_earlier_backup: bool
    # Without the labels `backup` and `restores`, the drill follows the advisories.
    has_labels: bool
    stops_clients: bool
    fails_over: bool
    recovery_seconds: int | None
    final_seconds: float = 1.5
    # The mistake, if there is one.
    kind: str = "right"
    variant: str = ""
    target: str = ""


def select(option: str, account: Account, stream: Stream) -> str:
    """Selects a stream with its mirrors, which must not be ahead of it."""
    family = [stream, *account.mirrors(stream)]
    return " ".join(f"--{option} {each.name}" for each in family)


def can_omit_consumers(account: Account) -> bool:
    # An interest stream without consumers drops its messages.
    has_durable = any(c.mode != "ordered" for s in account.streams for c in s.consumers)
    return has_durable and not account.has("interest")


def draw_runbook(rng: Random, account: Account) -> Runbook:
    first = account.streams[0]
    styles = {
        "whole": [RESTORE],
        "in parts": [
            f"{RESTORE} {select('exclude', account, first)}",
            "sleep 0.5",
            f"{RESTORE} {select('include', account, first)}",
        ],
        "repeated": [RESTORE, f"{RESTORE} --if-exists skip"],
        "then definitions": [RESTORE, APPLY_CONFIG],
        "replaces empty streams": [APPLY_CONFIG, f"{RESTORE} --if-exists replace"],
    }
    if can_omit_consumers(account):
        styles["saved positions"] = [RESTORE, f"{APPLY_CONFIG} --positions"]
    if account.has("mirror"):
        styles["new mirrors"] = [f"{RESTORE} --exclude 'COPY*'", APPLY_CONFIG]
    style = rng.choice(list(styles))
    options = " --no-consumers" if style == "saved positions" else ""
    has_earlier_backup = rng.random() < 0.25
    return Runbook(
        style=style,
        backup=[SAVE_CONFIG, BACKUP + options],
        restore=styles[style],
        has_earlier_backup=has_earlier_backup,
        has_labels=has_earlier_backup or rng.random() < 0.9,
        # An ordered consumer would continue at a sequence that is used again. A restore
        # exits with 11 if a client purges the chunks that it still has to compare.
        stops_clients=account.has_ordered_consumer
        or rng.random() < 0.5
        or account.replaces_objects,
        fails_over=account.nodes == 1 and rng.random() < 0.15,
        recovery_seconds=rng.choice([None, 60]),
    )
