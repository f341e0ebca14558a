"""Publishes the output of `lifeboat cat` again, to the server in NATS_URL. It needs nats-py.

Messages get new sequences and times. Of a repeated header, only the last value is sent.
"""

import asyncio
import base64
import json
import os
import sys

import nats


async def main() -> None:
    client = await nats.connect(os.environ["NATS_URL"])
    jetstream = client.jetstream()
    for line in sys.stdin:
        message = json.loads(line)
        if "payload_base64" in message:
            payload = base64.b64decode(message["payload_base64"])
        else:
            payload = message["payload"].encode()
        # These conditions refer to the replaced stream, so the server would reject them.
        headers = {
            name: values[-1]
            for name, values in message.get("headers", {}).items()
            if not name.startswith("Nats-Expected-")
        }
        ack = await jetstream.publish(
            message["subject"], payload, headers=headers or None
        )
        result = "duplicate of" if ack.duplicate else "stored as"
        print(message["sequence"], result, ack.seq)
    await client.close()


asyncio.run(main())
