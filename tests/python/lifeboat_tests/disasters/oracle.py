"""Checks that a recovery has kept what the disaster has left, or has named the loss."""

import asyncio
import math
import re
from collections.abc import AsyncIterator, Iterator

from nats.errors import Error

from lifeboat_tests.disasters.attendant import Attendant
from lifeboat_tests.disasters.clients import Message, consume, read_messages
from lifeboat_tests.disasters.figures import Count, Figures
from lifeboat_tests.disasters.ledger import (
    BUCKET,
    MIRROR,
    OBJECTS,
    QUEUE,
    UPSTREAM,
    WORKER,
)
from lifeboat_tests.disasters.remains import Remains
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.disasters.table import Bounds, parse_table
from lifeboat_tests.disasters.workload import ACKNOWLEDGED, is_log
from lifeboat_tests.support.plain import Plain, until

MIRROR_SECONDS = 60
# Up to 2.12, a mirror whose upstream has gone back damages its own store.
UNREAD_MIRROR = re.compile(rf"damaged snapshot of stream {MIRROR}: .* follows sequence")
# What the output says of the jobs that a worker receives a second time.
REPEAT_FIGURE = re.compile(rf"of shop/{QUEUE} will receive (\d+) finished")
REPEAT_WARNING = re.compile(r"can repeat up to|repeated already")


class Oracle:
    """Collects all problems, so that one defect does not hide another."""

    def __init__(self, site: Site, shop: Plain, output: str = "") -> None:
        self.site, self.shop, self.ledger = site, shop, site.ledger
        self.output, self.summary = output, output.rsplit("\n\n", 1)[-1]
        self.table = parse_table(self.summary)
        self.streams: dict[str, list[Message]] = {}
        self.problems: list[str] = []

    async def read_streams(self) -> None:
        """Has to run before the checks that publish or consume."""
        for stream in await self.shop.streams():
            self.streams[stream] = await read_messages(self.shop, stream)

    def ids_of(self, stream: str) -> list[str]:
        return [message.id for message in self.streams.get(stream, [])]

    def report(self, stream: str, problem: str) -> None:
        self.problems.append(f"{stream}: {problem}")

    def check_figures(self, attendant: Attendant) -> None:
        for stream in self.streams:
            if row := self.table.get(stream):
                figures = self.figures_of(stream, attendant)
                attendant.log(f"ledger: {stream} {figures}")
                attendant.figures.append(figures)
                for problem in figures.compare(row):
                    self.report(stream, problem)
            elif attendant.witness.first_restore_of(stream) < math.inf:
                self.report(stream, "was restored, and is not in the table")

    def figures_of(self, stream: str, attendant: Attendant) -> Figures:
        messages = self.streams[stream]
        if stream not in self.ledger.streams:
            # The ballast of a full server has no IDs, and gets no further messages.
            total = len(messages)
            return Figures(Bounds(0, total), Bounds(total, total))
        sightings = attendant.witness.before_repair(stream)
        period = attendant.transcript.last_count_of(stream)
        is_restored = attendant.witness.first_restore_of(stream) < math.inf
        count = Count(self.ledger, stream, messages, sightings, is_restored, period)
        return count.figures()

    async def check_streams(self, remains: dict[str, Remains]) -> None:
        for stream, expected in remains.items():
            for problem in self.check_messages(stream, expected):
                self.report(stream, problem)
            if stream in self.streams:
                async for problem in self.check_setup(stream, expected):
                    self.report(stream, problem)
        checks = {
            QUEUE: self.check_queue,
            OBJECTS: self.check_objects,
            MIRROR: self.check_mirror,
        }
        for stream in self.streams:
            try:
                await self.check_service(stream, remains.get(stream))
                if stream in checks:
                    await checks[stream]()
            except (AssertionError, Error, TimeoutError) as error:
                self.report(stream, repr(error))

    def check_messages(self, stream: str, expected: Remains) -> Iterator[str]:
        ids = self.ids_of(stream)
        known = set(expected.ids)
        # No disk has had the later messages of a stream in memory, and a mirror can lag.
        if "memory" not in stream and stream != MIRROR:
            known |= self.ledger.acknowledged_after_failure(stream)
        lost = self.ledger.needed(known | set(ids)) - set(ids)
        row = self.table.get(stream)
        named = row.missing if row else Bounds(0, 0)
        if stream in (UPSTREAM, MIRROR) and UNREAD_MIRROR.search(self.output):
            if "an incomplete count" not in self.summary:
                yield "was not compared with the mirror, and the summary does not say so"
        elif len(lost) not in named or not (named.is_exact or stream == QUEUE):
            verb = "lacks" if stream in self.streams else "is gone with"
            yield f"{verb} {len(lost)} messages that a source had, and the table names {named}"
        elif lost and is_log(stream):
            yield f"has lost {len(lost)} messages"
        gone = self.ledger.content(stream) - set(ids) - lost
        if row and row.destroyed > len(gone):
            yield f"no source has {row.destroyed} in the table, {len(gone)} in the ledger"
        # A mirror receives the messages again that were republished from it.
        if len(ids) != len(set(ids)) and stream != MIRROR:
            yield f"has {len(ids) - len(set(ids))} messages twice"
        if stream in (BUCKET, OBJECTS) and (old := set(ids) - self.ledger.needed(ids)):
            yield f"has {len(old)} messages of replaced versions"

    async def check_setup(self, stream: str, expected: Remains) -> AsyncIterator[str]:
        config = (await self.shop.api(f"STREAM.INFO.{stream}"))["config"]
        for setting, value in expected.edits.items():
            is_named = re.search(rf"shop/{stream}\b.*\b{setting}\b", self.summary)
            if config.get(setting) != value and not is_named:
                yield f"has lost the edit of {setting}, and the summary does not say so"
        if name := expected.new_consumer:
            row = self.table.get(stream)
            lacks = row.lacks if row else []
            exists = await self.shop.api(f"CONSUMER.INFO.{stream}.{name}")
            if not exists and not any(f"consumer {name}" in text for text in lacks):
                yield f"has lost the consumer {name}, and the table does not say so"

    async def check_service(self, stream: str, expected: Remains | None) -> None:
        """Consumers continue at their positions, and the stream accepts messages."""
        for consumer, floor in expected.ack_floors.items() if expected else ():
            message = await consume(self.shop, stream, consumer)
            sequence = message.metadata.sequence.stream
            assert floor < sequence <= 2 * ACKNOWLEDGED + 1, (
                f"{consumer} was at {floor}, and continues with {sequence}"
            )
        if stream == BUCKET:
            jetstream = self.shop.client.jetstream()
            await until(lambda: jetstream.publish("$KV.carts.next", b"value"))
        elif stream not in (MIRROR, OBJECTS):
            await self.shop.publish(stream, 1)

    async def check_queue(self) -> None:
        """Works the queue off. It has at least the job that `check_service` has added."""
        delivered: set[str] = set()
        waiting = self.ledger.needed(self.ids_of(QUEUE))
        while True:
            info = await self.shop.api(f"CONSUMER.INFO.{QUEUE}.{WORKER}")
            assert info, "the worker is gone"
            if info["num_pending"] + info["num_ack_pending"] == 0 and delivered:
                break
            delivered.add((await consume(self.shop, QUEUE, WORKER)).data.decode())
        if skipped := waiting - delivered:
            self.report(QUEUE, f"the worker skips {len(skipped)} waiting jobs")
        self.check_repeats(len(delivered & self.ledger.finished_jobs))

    def check_repeats(self, repeated: int) -> None:
        """A figure can be too low only beside a warning without a figure."""
        figure = REPEAT_FIGURE.search(self.summary)
        announced = int(figure[1]) if figure else 0
        lines = (line for line in self.output.splitlines() if QUEUE in line)
        has_warning = any(map(REPEAT_WARNING.search, lines))
        if announced > repeated or (announced < repeated and not has_warning):
            problem = (
                f"{repeated} finished jobs return, and the output names {announced}"
            )
            self.report(QUEUE, problem)

    async def check_objects(self) -> None:
        """The client compares each object with its digest."""
        store = await self.shop.client.jetstream().object_store("files")
        entries = (self.ledger.entries[part] for part in self.ids_of(OBJECTS))
        for name in {str(entry.name) for entry in entries}:
            await asyncio.wait_for(store.get(name), 30)
        await until(lambda: store.put("next", b"content"))

    async def check_mirror(self) -> None:
        async def probe() -> None:
            copied = await read_messages(self.shop, MIRROR)
            lacking = set(self.ids_of(UPSTREAM)) - {message.id for message in copied}
            assert not lacking, f"lacks {len(lacking)} messages of its upstream"

        await until(probe, MIRROR_SECONDS)


async def check_next_day(site: Site) -> None:
    """The usual backup, audit and triage need no option for what has happened."""
    logins = site.logins()
    await site.expect(0, f"backup system b/tuesday {logins}")
    await site.expect(0, f"audit --all-accounts --backups b {logins}")
    await site.expect(0, f"triage --backups b {logins}")
