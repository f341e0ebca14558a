"""The mistakes, each as replacements in the sources of both services."""

from dataclasses import dataclass

PYTHON_PUBLISH = 'self.js.publish("orders.new", order, headers=headers)'
PYTHON_HEADERS = '{"Nats-Msg-Id": order_id}'
PYTHON_STREAM = "num_replicas=replicas"
PYTHON_CONSUMER = "ack_wait=TIMEOUT"
PYTHON_ACK = "await message.ack_sync(TIMEOUT)"
PYTHON_WORK = "self.bill(message.data)"
GO_PUBLISH = '_, err = s.js.Publish("orders.new", order, nats.MsgId(id))'
GO_STREAM = "Replicas: 3"
GO_CONSUMER = "AckWait: timeout"
GO_ACK = "messages[0].AckSync(nats.AckWait(timeout))"


@dataclass(frozen=True)
class Mistake:
    name: str
    # The fault under which the test has to fail, and the words that name the cause.
    fault: str
    cause: str
    python: dict[str, str]
    go: dict[str, str]


MISTAKES = [
    Mistake(
        "asks-for-no-acknowledgement",
        "lost-publish",
        "without asking for an acknowledgement",
        python={PYTHON_PUBLISH: 'self.client.publish("orders.new", order)'},
        go={GO_PUBLISH: 'err = s.checkout.Publish("orders.new", order)'},
    ),
    Mistake(
        "ignores-asynchronous-errors",
        "lost-publish",
        "also of an asynchronous one",
        python={"js.publish(": "js.publish_async("},
        go={"js.Publish(": "js.PublishAsync("},
    ),
    Mistake(
        "retries-without-id",
        "lost-acknowledgement",
        "without a Nats-Msg-Id",
        python={PYTHON_HEADERS: "None"},
        go={", nats.MsgId(id)": ""},
    ),
    Mistake(
        "retries-with-new-id",
        "lost-acknowledgement",
        "with a new Nats-Msg-Id",
        python={PYTHON_HEADERS: '{"Nats-Msg-Id": self.client.new_inbox()}'},
        go={"MsgId(id)": "MsgId(nats.NewInbox())"},
    ),
    Mistake(
        "shares-one-id",
        "lost-publish",
        "one Nats-Msg-Id for different payloads",
        python={PYTHON_HEADERS: '{"Nats-Msg-Id": order_id[:7]}'},
        go={"MsgId(id)": "MsgId(id[:7])"},
    ),
    Mistake(
        "short-duplicate-window",
        "lost-acknowledgement",
        "duplicate_window",
        python={PYTHON_STREAM: f"{PYTHON_STREAM}, duplicate_window=0.1"},
        go={GO_STREAM: f"{GO_STREAM}, Duplicates: timeout / 10"},
    ),
    Mistake(
        "stream-in-memory",
        "full-restart",
        "stream is stored in memory",
        python={PYTHON_STREAM: f'{PYTHON_STREAM}, storage="memory"'},
        go={GO_STREAM: f"{GO_STREAM}, Storage: nats.MemoryStorage"},
    ),
    Mistake(
        "one-replica",
        "lost-disk",
        "has one replica",
        python={PYTHON_STREAM: "num_replicas=1"},
        go={GO_STREAM: "Replicas: 1"},
    ),
    Mistake(
        "never-reconnects",
        "disconnect",
        "did not reconnect",
        python={
            "connect(url) as bill": "nats.connect(url, allow_reconnect=False) as bill"
        },
        go={
            "billing, err = connect(url": "billing, err = nats.Connect(url, nats.NoReconnect()"
        },
    ),
    Mistake(
        "never-acknowledges",
        "lost-delivery",
        "never acknowledged",
        python={PYTHON_ACK: "pass"},
        go={GO_ACK: "nil"},
    ),
    Mistake(
        "acknowledges-before-work",
        "lost-worker-acknowledgement",
        "before the work",
        python={PYTHON_ACK: "pass", PYTHON_WORK: f"{PYTHON_ACK}; {PYTHON_WORK}"},
        go={
            GO_ACK: "nil",
            "if order :=": f"if err := {GO_ACK}; err != nil {{ return err }}; if order :=",
        },
    ),
    Mistake(
        "exhausts-max-deliver",
        "lost-delivery",
        "max_deliver of 1",
        python={PYTHON_CONSUMER: f"{PYTHON_CONSUMER}, max_deliver=1"},
        go={GO_CONSUMER: f"{GO_CONSUMER}, MaxDeliver: 1"},
    ),
    Mistake(
        "no-durable-consumer",
        "disconnect",
        "not durable",
        python={'"billing"': "None"},
        go={'Durable: "billing", ': ""},
    ),
    Mistake(
        "consumer-in-memory",
        "full-restart",
        "mem_storage",
        python={PYTHON_CONSUMER: f"{PYTHON_CONSUMER}, mem_storage=True"},
        go={GO_CONSUMER: f"{GO_CONSUMER}, MemoryStorage: true"},
    ),
    Mistake(
        "bills-a-repeat",
        "lost-worker-acknowledgement",
        "idempotent",
        python={"order not in self.bills": "True"},
        go={"!s.isBilled[order]": "true"},
    ),
]
