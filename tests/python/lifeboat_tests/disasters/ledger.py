"""Records what the clients have done. It shares no code and no rule with Lifeboat."""

import math
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass, field

QUEUE, BUCKET, OBJECTS, UPSTREAM, MIRROR = (
    "JOBS",
    "KV_carts",
    "OBJ_files",
    "ORDERS",
    "COPY",
)
WORKER = "worker"


def find_ids(content: bytes) -> set[str]:
    """Returns the IDs in a message or a file. Each message contains its own ID."""
    return {found.decode() for found in re.findall(rb"entry-\d{6}", content)}


@dataclass
class Entry:
    """A message that a client has sent."""

    id: str
    stream: str
    # The key or the object. A higher version replaces the messages of a lower one.
    name: str | None
    version: int
    sent_at: float = field(default_factory=time.time)
    acknowledged_at: float = math.inf

    def acknowledge(self) -> None:
        self.acknowledged_at = time.time()


@dataclass
class Ledger:
    streams: list[str] = field(default_factory=list)
    entries: dict[str, Entry] = field(default_factory=dict)
    finished_jobs: set[str] = field(default_factory=set)
    # The IDs that each stream had at its backup.
    saved: dict[str, set[str]] = field(default_factory=dict)
    # The IDs that the surviving disks had of each stream.
    on_disks: dict[str, set[str]] = field(default_factory=dict)
    # The settings that were edited after the backup, and the consumers that were added.
    edits: dict[str, dict[str, object]] = field(default_factory=dict)
    new_consumers: dict[str, str] = field(default_factory=dict)
    failed_at: float = math.inf

    def add(self, stream: str, name: str | None = None) -> Entry:
        return self.add_parts(stream, name, 1)[0]

    def add_parts(self, stream: str, name: str | None, count: int) -> list[Entry]:
        """Adds the messages of one version, such as the chunks of an object."""
        version = len(self.entries)
        ids = (f"entry-{version + part:06}" for part in range(count))
        parts = [Entry(part, stream, name, version) for part in ids]
        self.entries |= {entry.id: entry for entry in parts}
        return parts

    def entries_of(self, stream: str) -> list[Entry]:
        origin = UPSTREAM if stream == MIRROR else stream
        return [entry for entry in self.entries.values() if entry.stream == origin]

    def needed(self, ids: Iterable[str]) -> set[str]:
        """Leaves out the finished jobs, and the versions that others of `ids` replace."""
        entries = sorted(map(self.entries.__getitem__, ids), key=lambda e: e.version)
        newest = {entry.name: entry.version for entry in entries}
        return {
            entry.id
            for entry in entries
            if entry.name is None or entry.version == newest[entry.name]
        } - self.finished_jobs

    def content(self, stream: str) -> set[str]:
        """Returns what a stream has if nothing was lost."""
        return self.needed(entry.id for entry in self.entries_of(stream))

    def acknowledged_after_failure(self, stream: str) -> set[str]:
        return {
            entry.id
            for entry in self.entries_of(stream)
            if self.failed_at < entry.acknowledged_at < math.inf
        }

    def record_backup(self) -> None:
        self.saved = {stream: self.content(stream) for stream in self.streams}
