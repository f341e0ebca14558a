"""Lists the mistakes that a runbook can make in an account."""

import json
import shlex
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

from lifeboat_tests.generated.account import Account, Consumer, Stream
from lifeboat_tests.generated.runbook import (
    APPLY_CONFIG,
    BACKUP,
    RESTORE,
    SAVE_CONFIG,
    Outage,
    Runbook,
    back_up_paused,
    can_keep_clients,
    can_omit_consumers,
    select,
)

RECOVERY_SECONDS = 4
# The margin exceeds the error of the measured recovery time, which is a second.
DELAY = [f"sleep {RECOVERY_SECONDS + 2}", "witness late"]
# nats.go looks for activity every 10 s, and replaces an ordered consumer that had none.
# That takes up to two periods after a fault, and one after a long outage.
GO_RESET_SECONDS = {"short": 22, "down": 13, "empty": 13}
EARLIER_RESTORE = "lifeboat restore account earlier-backup"
UNLIMITED = {"max_msgs": -1, "max_bytes": -1, "max_age": 0, "max_msgs_per_subject": -1}


class Mistakes:
    """Each method named in `KINDS` yields copies of a right runbook with one mistake."""

    def __init__(self, account: Account, right: Runbook) -> None:
        self.account, self.right = account, right
        self.originals = [s for s in account.streams if s.kind != "mirror"]
        self.mirrors = [s for s in account.streams if s.kind == "mirror"]
        # A queue without a backlog has nothing to lose.
        self.filled = [
            s
            for s in self.originals
            if not s.is_quiet and (account.has_backlog or not s.is_queue)
        ]
        self.durables = [
            (s, c) for s in self.originals for c in s.consumers if c.is_durable
        ]
        # Only these can deliver all of their earlier messages again.
        self.readers = [
            (s, c) for s, c in self.durables if s.keeps_everything and c.mode == "pull"
        ]

    def rewrite(
        self, variant: str, stream: Stream, restore: list[str], **changes: Any
    ) -> Runbook:
        """Replaces the restore."""
        fields = {
            "backup": [SAVE_CONFIG, BACKUP],
            # The witness can't tell a lost job from one that a running client finished.
            "stops_clients": self.right.stops_clients or stream.is_queue,
            **changes,
        }
        wrong = replace(self.right, style="", variant=variant, target=stream.name)
        return replace(wrong, restore=restore, **fields)

    def append(self, variant: str, stream: Stream, *tool: object) -> Runbook:
        """Runs a command of `tools.py` after the right restore."""
        words = [w if isinstance(w, str) else json.dumps(w) for w in tool]
        line = shlex.join(["tool", words[0], stream.name, *words[1:]])
        wrong = replace(self.right, variant=variant, target=stream.name)
        # Clients would change positions and sequences while the tool runs.
        is_setting = words[0].startswith(("update", "pause", "resume"))
        stops_clients = wrong.stops_clients or not is_setting
        restore = [*wrong.restore, line]
        return replace(wrong, restore=restore, stops_clients=stops_clients)

    def without_consumers(self, variant: str, stream: Stream, *then: str) -> Runbook:
        backup = [SAVE_CONFIG, f"{BACKUP} --no-consumers"]
        restore = [RESTORE, *then]
        return self.rewrite(variant, stream, restore, backup=backup, stops_clients=True)

    def without_restart(self, variant: str, stream: Stream, outage: Outage) -> Runbook:
        """Keeps the application running until it notices that its consumer is gone."""
        return replace(
            self.rewrite(variant, stream, [RESTORE]),
            stops_clients=False,
            restarts_app=False,
            outage=outage,
            final_seconds=GO_RESET_SECONDS[outage]
            if self.account.clients == "Go"
            else 5,
        )

    def others(self, stream: Stream) -> str:
        return f"{RESTORE} {select('exclude', self.account, stream)}"

    def only(self, stream: Stream, restore: str = RESTORE) -> str:
        return f"{restore} {select('include', self.account, stream)}"

    def returns_at(self, consumer: Consumer, policy: str) -> bool:
        """Whether the application creates the consumer again, with this policy."""
        return (
            consumer.is_created_by_app
            and consumer.config.get("deliver_policy", "all") == policy
            and can_omit_consumers(self.account)
        )

    def omitted(self) -> Iterator[Runbook]:
        for s in self.filled:
            backup = [SAVE_CONFIG, f"{BACKUP} {select('exclude', self.account, s)}"]
            yield self.rewrite(f"{s.kind} not restored", s, [self.others(s)])
            empty = [RESTORE, APPLY_CONFIG]
            yield self.rewrite(f"{s.kind} created empty", s, empty, backup=backup)
            yield self.append(f"{s.kind} purged", s, "purge")
        for s in self.mirrors:
            # The application would create its mirror again, which is a recovery.
            if not s.is_created_by_app:
                yield self.rewrite("mirror not restored", s, [self.others(s)])
        for s, c in self.durables:
            if not c.is_created_by_app:
                yield self.append(f"{c.mode} consumer", s, "delete-consumer", c.name)

    def older(self) -> Iterator[Runbook]:
        runbooks = [
            self.rewrite(s.kind, s, [self.others(s), self.only(s, EARLIER_RESTORE)])
            for s in self.filled
        ]
        if can_omit_consumers(self.account):
            apply = "lifeboat config apply earlier-config --positions"
            for s, _ in self.readers:
                runbooks.append(self.without_consumers("positions", s, apply))
        for runbook in runbooks:
            yield replace(runbook, has_earlier_backup=True, has_labels=True)

    def reset(self) -> Iterator[Runbook]:
        for s, c in self.readers:
            start = {"deliver_policy": "all"}
            yield self.append("created again", s, "recreate-consumer", c.name, start)
            if self.returns_at(c, "all"):
                yield self.without_consumers("left to the application", s)
            # With `new`, a consumer would skip messages, which is a second mistake.
            policies = [c.config.get("deliver_policy") for _, c in self.durables]
            if can_omit_consumers(self.account) and "new" not in policies:
                yield self.without_consumers("from definitions", s, APPLY_CONFIG)

    def skipped(self) -> Iterator[Runbook]:
        for s, c in self.durables:
            if s.evicts or not (self.account.has_backlog or c.mode == "idle"):
                continue
            if not c.is_paused:
                yield self.append(f"{s.kind} drained", s, "drain", c.name)
            if s.kind != "queue":
                new = {"deliver_policy": "new"}
                yield self.append(f"{s.kind} new", s, "recreate-consumer", c.name, new)
            if s.kind == "log":
                yield self.append("moved ahead", s, "advance-consumer", c.name)
                if self.returns_at(c, "new"):
                    yield self.without_consumers("left to the application", s)
        for s in self.mirrors:
            yield self.append("mirror starts late", s, "recreate-mirror")
        for s in self.originals if can_keep_clients(self.account) else []:
            if s.keeps_everything and any(c.mode == "ordered" for c in s.consumers):
                yield self.without_restart("ordered not restarted", s, "short")

    def stripped(self) -> Iterator[Runbook]:
        for s in self.originals:
            if s.keeps_everything and not self.account.mirrors(s):
                yield self.append("all headers", s, "republish", [])
                if self.account.has_app and self.account.has_message_ids:
                    yield self.append("one header", s, "republish", ["Nats-Msg-Id"])
            for limit in sorted(UNLIMITED.keys() & s.config.keys()):
                change = {limit: UNLIMITED[limit]}
                yield self.append(limit, s, "update-stream", change)
            if s.kind != "objects" and len(s.config["subjects"]) > 1:
                subjects = {"subjects": s.config["subjects"][:1]}
                yield self.append("subject", s, "update-stream", subjects)
        for s, c in self.durables:
            if "max_deliver" in c.config:
                change = {"max_deliver": -1}
                yield self.append("max_deliver", s, "update-consumer", c.name, change)

    def less_replicated(self) -> Iterator[Runbook]:
        if self.account.nodes == 1:
            return
        for s in self.originals:
            if not self.account.mirrors(s):
                restore = [self.others(s), f"{self.only(s)} --replicas 1"]
                yield self.rewrite("restored with 1", s, restore)
        for s in self.account.streams:
            yield self.append("scaled to 2", s, "update-stream", {"num_replicas": 2})
        for s, c in self.readers:
            change = {"num_replicas": 1}
            yield self.append("consumer with 1", s, "update-consumer", c.name, change)

    def late(self) -> Iterator[Runbook]:
        # The elections of a cluster alone could exceed the recovery time.
        if self.account.nodes > 1:
            return
        runbooks = [self.rewrite("everything", self.originals[0], [*DELAY, RESTORE])]
        for s in self.originals:
            restore = [self.others(s), *DELAY, self.only(s)]
            runbooks.append(self.rewrite("one stream", s, restore))
        if can_omit_consumers(self.account):
            for s, _ in self.readers:
                apply = f"{APPLY_CONFIG} --positions"
                runbook = self.without_consumers("consumers", s, *DELAY, apply)
                stops_clients = self.right.stops_clients
                runbooks.append(replace(runbook, stops_clients=stops_clients))
        for runbook in runbooks:
            yield replace(runbook, recovery_seconds=RECOVERY_SECONDS, outage="short")

    def unarchived(self) -> Iterator[Runbook]:
        for archive in (mirror for mirror in self.mirrors if mirror.is_archive):
            backup = [SAVE_CONFIG, f"{BACKUP} --exclude {archive.name}"]
            others = f"{RESTORE} --exclude {archive.name}"
            yield self.rewrite(
                "not saved", archive, [RESTORE, APPLY_CONFIG], backup=backup
            )
            yield self.rewrite("from definitions", archive, [others, APPLY_CONFIG])
            yield self.append("created again", archive, "recreate")
            if archive.is_created_by_app:
                yield self.rewrite("left to the application", archive, [others])

    def refiltered(self) -> Iterator[Runbook]:
        for stream, consumer in self.durables:
            other = f"{stream.name.lower()}.1"
            filters = (
                {"changed": other, "removed": ""}
                if consumer.filter
                else {"added": other}
            )
            for variant, subject in filters.items():
                change = {"filter_subject": subject}
                yield self.append(
                    variant, stream, "update-consumer", consumer.name, change
                )

    def paused(self) -> Iterator[Runbook]:
        for stream, consumer in self.durables:
            if not consumer.is_paused:
                yield self.append(
                    "left paused", stream, "pause-consumer", consumer.name
                )
                backup = back_up_paused(stream, consumer)
                yield self.rewrite("saved paused", stream, [RESTORE], backup=backup)

    def resumed(self) -> Iterator[Runbook]:
        for stream, consumer in self.durables:
            if consumer.is_paused:
                yield self.append("too early", stream, "resume-consumer", consumer.name)

    def unsubscribed(self) -> Iterator[Runbook]:
        """Restarts the application, whose library deletes the restored durable."""
        if not can_keep_clients(self.account):
            return
        for stream, consumer in self.durables:
            if not self.account.deletes_at_shutdown(consumer):
                continue
            policy = consumer.config.get("deliver_policy", "all")
            repeats = stream.keeps_everything and policy == "all"
            can_skip = stream.keeps_everything or stream.kind == "interest"
            if repeats or (can_skip and self.account.has_backlog):
                runbook = self.rewrite(f"{stream.kind} {policy}", stream, [RESTORE])
                yield replace(runbook, stops_clients=False, restarts_app=True)

    def unwatched(self) -> Iterator[Runbook]:
        """Does not restart an application that has a watcher."""
        if not can_keep_clients(self.account):
            return
        for bucket in self.originals:
            is_watched = any(c.mode == "watcher" for c in bucket.consumers)
            # Without cold keys, later updates replace all that a watcher has skipped.
            if is_watched and bucket.has_cold_keys:
                yield self.without_restart("watcher skips", bucket, "short")
                yield self.without_restart("watcher returns late", bucket, "down")
                # nats.go gives up if the bucket is missing when it replaces the consumer.
                yield self.without_restart("watcher ends", bucket, "empty")


KINDS: dict[str, Callable[[Mistakes], Iterator[Runbook]]] = {
    "omitted": Mistakes.omitted,
    "older": Mistakes.older,
    "reset": Mistakes.reset,
    "skipped": Mistakes.skipped,
    "stripped": Mistakes.stripped,
    "less-replicated": Mistakes.less_replicated,
    "late": Mistakes.late,
    "unarchived": Mistakes.unarchived,
    "refiltered": Mistakes.refiltered,
    "paused": Mistakes.paused,
    "resumed": Mistakes.resumed,
    "unsubscribed": Mistakes.unsubscribed,
    "unwatched": Mistakes.unwatched,
}
# These mistakes need the Go application.
GO_KINDS = ["unsubscribed", "unwatched"]
