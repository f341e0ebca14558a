"""Reads streams and consumers with the plain client."""

import base64
import json
from dataclasses import dataclass
from datetime import datetime

from nats.aio.msg import Msg

from lifeboat_tests.disasters.ledger import find_ids
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import Plain, until


@dataclass(frozen=True)
class Message:
    # Empty for a message that is not in the ledger.
    id: str
    stored_at: float

    @classmethod
    def parse(cls, message: Json) -> Message:
        parts = (base64.b64decode(message.get(part, "")) for part in ("hdrs", "data"))
        ids = find_ids(b" ".join(parts))
        stored_at = datetime.fromisoformat(message["time"]).timestamp()
        return cls(min(ids, default=""), stored_at)


async def read_messages(shop: Plain, stream: str) -> list[Message]:
    messages: list[Message] = []
    body = {"seq": 1, "next_by_subj": ">"}
    while found := await shop.api(f"STREAM.MSG.GET.{stream}", body):
        messages.append(Message.parse(found["message"]))
        body["seq"] = found["message"]["seq"] + 1
    return messages


async def consume(shop: Plain, stream: str, consumer: str) -> Msg:
    """Acknowledges the next message. Waits for elections."""

    async def probe() -> Msg:
        subscription = await shop.client.subscribe(shop.client.new_inbox())
        try:
            await shop.client.publish(
                f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}",
                json.dumps({"batch": 1, "expires": 3 * 10**9}).encode(),
                reply=subscription.subject,
            )
            message = await subscription.next_msg(5)
        finally:
            await subscription.unsubscribe()
        assert message.reply, f"{stream}/{consumer} delivers nothing"
        await message.ack_sync(5)
        return message

    return await until(probe, 30)
