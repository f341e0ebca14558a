"""The fault that has to find each mistake, and the words that name its cause."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Bug:
    service: str
    fault: str
    # Not set for a service without a mistake.
    cause: str | None
    options: tuple[str, ...] = ()
    # Whether its work is bills. Otherwise it publishes invoices.
    bills: bool = True
    send: str = 'orders.new={"order": "{id}"}'
    # How often each fault of the drill has to hit `PUT /bills`.
    calls: int | None = None
    # The bills of a drill that is repeated with real timers are in no row.
    runs_twice: bool = False


ONCE = ("--delivery", "exactly-once")
AT_MOST_ONCE = ("--delivery", "at-most-once")
EARLY = "before the work"

PUBLISHED = [
    Bug("acknowledges-on-hand-over", "failed-work", EARLY, ONCE),
    Bug("backoff-cuts-deadline", "backlog", "backoff replaces ack_wait"),
    Bug("acknowledges-buffered-messages", "crash", EARLY),
    Bug("reads-abandoned-connection", "outage", "not reconnect", ("--outage", "4s")),
    Bug("acknowledges-before-sink", "failed-work", EARLY),
    Bug("acts-in-background", "crash", EARLY),
    Bug("forgets-dead-letters", "poison-message", "no dead letter"),
    Bug("scaler-ignores-redeliveries", "crash", "takes no messages"),
    Bug("stops-pulling-after-deployment", "deployment", "deleted its own consumer"),
    Bug("keeps-stale-cache", "disconnect", "watch again", send="$KV.settings.{id}=on"),
    Bug("never-acknowledges", "none", "never acknowledged"),
    Bug("repeats-batch-after-restart", "crash", "idempotent dependency", ONCE),
    Bug("exits-after-failed-publish", "lost-publish", "not repeat it", bills=False),
    Bug("forgets-failed-publish", "lost-publish", "not repeat it", bills=False),
    Bug("never-renews-pull", "disconnect", "no pull request since"),
]

OTHERS = [
    Bug("prefetches-too-much", "backlog", "more messages than it can finish"),
    Bug("fetches-too-much", "backlog", "more messages than it can finish"),
    Bug("slow-worker-fetches-too-much", "backlog", "more messages than it can finish"),
    Bug("slow-worker-never-renews-pull", "disconnect", "no pull request since"),
    Bug("checks-before-it-writes", "slow-job", "outlasted the ack_wait", ONCE),
    Bug("fails-whole-batch", "poison-message", "try each message alone"),
    Bug("terminates-after-an-error", "failed-work", "respond with a NAK"),
    Bug("retries-for-ever", "poison-message", "has stopped the others"),
    Bug("acknowledges-before-publish", "crash", "onward message", bills=False),
    Bug("sends-no-progress", "slow-job", "outlasted the ack_wait", ONCE),
    Bug("reorders-after-failure", "failed-work", "after a later one", ("--ordered",)),
    Bug("keeps-deleted-consumer", "deleted-consumer", "not create it again"),
]

ERRORS = [
    Bug("ignores-last-call", "failed-work", "A call failed", calls=10),
    Bug("ignores-error-after-retries", "failed-work", "A call failed", calls=1),
    Bug("retries-without-delay", "dependency-outage", "Give each NAK a delay"),
    Bug("exits-on-malformed-message", "malformed-message", "invalid JSON"),
    Bug("exits-at-each-delivery", "poison-message", "each restart", ("--restart",)),
    Bug("ignores-full-stream", "rejected-publish", "maximum messages", bills=False),
    Bug("repeats-what-it-may-skip", "crash", "repeated the work", AT_MOST_ONCE),
    Bug("repeats-call-without-key", "failed-work", "lost its response", ONCE),
    Bug(
        "terminates-before-dead-letter", "poison-message", "dead letter with JetStream"
    ),
    Bug(
        "holds-lease-for-too-long",
        "failed-work",
        "the next one without",
        runs_twice=True,
    ),
    Bug("publishes-for-some-orders", "lost-delivery", None),
    Bug("responds-instead-of-acknowledging", "none", "never acknowledged"),
]
