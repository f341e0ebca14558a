"""Draws a right runbook. Its lines run in `sh`, in the work directory of the drill."""

from dataclasses import dataclass
from random import Random
from typing import Literal

from lifeboat_tests.generated.account import Account, Consumer, Stream

SAVE_CONFIG = "lifeboat config save config --positions"
APPLY_CONFIG = "lifeboat config apply config"
BACKUP = "lifeboat backup account backup"
RESTORE = "lifeboat restore account backup"
EARLIER_BACKUP = [
    "lifeboat config save earlier-config --positions",
    "lifeboat backup account earlier-backup",
]
# During a long outage, the servers are down, or they run without their streams.
Outage = Literal["short", "down", "empty"]
OUTAGES: list[Outage] = ["short", "down", "empty"]
OUTAGE_WEIGHTS = [16, 1, 1]
LONG_OUTAGE_SECONDS = 20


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
    outage: Outage
    # Unless the application was stopped, it is restarted after the restore.
    restarts_app: bool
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
    has_durable = any(c.is_durable for s in account.streams for c in s.consumers)
    return has_durable and not account.has("interest")


def can_keep_clients(account: Account) -> bool:
    """Whether clients may write during the restore."""
    # A restore exits with 11 if a client purges the chunks that it still has to compare.
    # An upstream could evict new messages before its archive is back.
    has_archive = any(stream.is_archive for stream in account.streams)
    return not account.replaces_objects and not has_archive


def can_restart_app(account: Account) -> bool:
    # A new ordered consumer makes up for skipped messages only if they still exist.
    evicting = [stream for stream in account.streams if stream.evicts]
    if any(c.mode == "ordered" for stream in evicting for c in stream.consumers):
        return False
    # Only a work queue keeps exactly the open jobs when its consumer is deleted.
    consumers = [c for s in account.streams if s.kind != "queue" for c in s.consumers]
    return account.has_app and not any(map(account.deletes_at_shutdown, consumers))


def resume(stream: Stream, consumer: Consumer) -> str:
    return f"tool resume-consumer {stream.name} {consumer.name}"


def back_up_paused(stream: Stream, consumer: Consumer) -> list[str]:
    """The backup saves the pause, so the restored consumer has to be resumed too."""
    pause = f"tool pause-consumer {stream.name} {consumer.name}"
    return [SAVE_CONFIG, pause, BACKUP, resume(stream, consumer)]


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
    backups = {"saved positions": [SAVE_CONFIG, f"{BACKUP} --no-consumers"]}
    workers = [(s, c) for s in account.streams for c in s.consumers if c.mode == "pull"]
    if workers:
        stream, consumer = rng.choice(workers)
        backups["paused and resumed"] = back_up_paused(stream, consumer)
        styles["paused and resumed"] = [RESTORE, resume(stream, consumer)]
    if can_omit_consumers(account):
        styles["saved positions"] = [RESTORE, f"{APPLY_CONFIG} --positions"]
    if any(s.kind == "mirror" and not s.is_archive for s in account.streams):
        styles["new mirrors"] = [f"{RESTORE} --exclude 'COPY*'", APPLY_CONFIG]
    style = rng.choice(list(styles))
    restarts_app = can_restart_app(account) and rng.random() < 0.4
    # An ordered consumer would continue at a sequence that is used again.
    would_skip = account.has_ordered_consumer and not restarts_app
    has_earlier_backup = rng.random() < 0.25
    return Runbook(
        style=style,
        backup=backups.get(style, [SAVE_CONFIG, BACKUP]),
        restore=styles[style],
        has_earlier_backup=has_earlier_backup,
        has_labels=has_earlier_backup or rng.random() < 0.9,
        stops_clients=would_skip or not can_keep_clients(account) or rng.random() < 0.4,
        restarts_app=restarts_app,
        outage=rng.choices(OUTAGES, OUTAGE_WEIGHTS)[0],
        fails_over=account.nodes == 1 and rng.random() < 0.15,
        recovery_seconds=rng.choice([None, 60]),
    )
