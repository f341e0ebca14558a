"""Finds harm in what the application has processed, across all lives of a consumer."""

from collections.abc import Iterator

from lifeboat_tests.generated.account import Consumer, Stream
from lifeboat_tests.generated.records import Records

# Fewer deliveries could have been in flight at the backup or the fault.
MIN_DELIVERIES = 3


class Deliveries:
    def __init__(self, records: Records, stream: Stream, consumer: Consumer) -> None:
        self.records = records
        self.stream = stream
        self.consumer = consumer
        self.log = records.deliveries(stream, consumer)
        self.since_restore = [d for d in self.log if d.time > records.time("after")]

    def find_harm(self) -> Iterator[str]:
        # A new ordered consumer begins at the start, so only durables must not repeat.
        if (
            self.consumer.is_durable
            and (repeats := self.count_repeats()) >= MIN_DELIVERIES
        ):
            yield f"delivered {repeats} messages again"
        if not self.records.stream("end", self.stream):
            return
        if (
            not self.consumer.is_durable
            and not self.since_restore
            and (updates := self.count_updates()) >= MIN_DELIVERIES
        ):
            yield f"saw none of {updates} later updates"
        if self.consumer.mode == "watcher":
            if keys := self.count_stale_keys():
                yield f"never saw the values of {keys} keys"
        elif not self.stream.evicts and (skips := self.count_skips()) >= MIN_DELIVERIES:
            yield f"never delivered {skips} messages"

    def count_repeats(self) -> int:
        """The restore can't explain these, which were processed long before the backup."""
        early = {d.digest for d in self.log if d.time < self.records.time("early")}
        return len(early & {d.digest for d in self.since_restore})

    def count_updates(self) -> int:
        after = self.records.stream("after", self.stream)
        last = after["state"]["last_seq"] if after else 0
        return int(self.records.stream("end", self.stream)["state"]["last_seq"] - last)

    def final_position(self) -> int:
        """Returns the sequence up to which no delivery was outstanding at the end."""
        end = self.records.time("end")
        last = max((d.sequence for d in self.since_restore if d.time < end), default=0)
        durable = self.records.consumer("end", self.stream, self.consumer)
        return min(last, int(durable["ack_floor"]["stream_seq"])) if durable else last

    def count_skips(self) -> int:
        # An interest stream no longer has the messages of a deleted consumer at the end.
        messages = self.records.messages("before", self.stream)
        messages += self.records.messages("end", self.stream)
        position = self.final_position()
        due = {
            message.digest
            for message in messages
            if message.sequence <= position and self.consumer.matches(message.subject)
        }
        return len(due - {delivery.digest for delivery in self.log})

    def count_stale_keys(self) -> int:
        """A watcher may miss a value that was replaced, but not the current one."""
        current = {m.subject: m for m in self.records.messages("end", self.stream)}
        position = self.final_position()
        due = {
            (m.sequence, m.digest) for m in current.values() if m.sequence <= position
        }
        return len(due - {(d.sequence, d.digest) for d in self.log})
