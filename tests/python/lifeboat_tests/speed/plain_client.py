"""The baseline of repairs: a client with 256 requests in flight, which checks nothing.

`publish BACKUP --context NAME` publishes the messages that `lifeboat cat` prints.
`create DIRECTORY --context NAME` creates the streams and consumers of `config save`.
"""

import argparse
import asyncio
import base64
import json
import os
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import nats
from nats.aio.client import Client

IN_FLIGHT = 256
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Request:
    subject: str
    payload: bytes


def read_messages(backup: Path) -> Iterator[Request]:
    with subprocess.Popen(["lifeboat", "cat", backup], stdout=subprocess.PIPE) as cat:
        for line in cat.stdout or ():
            message = json.loads(line)
            if "payload_base64" in message:
                payload = base64.b64decode(message["payload_base64"])
            else:
                payload = message.get("payload", "").encode()
            yield Request(message["subject"], payload)


def read_streams(directory: Path) -> Iterator[Request]:
    for path in set(directory.glob("stream_*.json")) - set(
        directory.glob("*_consumer_*")
    ):
        name = json.loads(path.read_bytes())["name"]
        yield Request(f"$JS.API.STREAM.CREATE.{name}", path.read_bytes())


def read_consumers(directory: Path) -> Iterator[Request]:
    for path in directory.glob("*_consumer_*"):
        stream, name = path.stem.removeprefix("stream_").split("_consumer_")
        body = {"stream_name": stream, "config": json.loads(path.read_bytes())}
        subject = f"$JS.API.CONSUMER.CREATE.{stream}.{name}"
        yield Request(subject, json.dumps(body).encode())


async def send_all(client: Client, requests: Iterable[Request]) -> None:
    unsent = iter(requests)

    async def work() -> None:
        for request in unsent:
            response = await client.request(
                request.subject, request.payload, TIMEOUT_SECONDS
            )
            assert b'"error"' not in response.data, response.data

    await asyncio.gather(*(work() for _ in range(IN_FLIGHT)))


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["publish", "create"])
    parser.add_argument("source", type=Path)
    parser.add_argument("--context", required=True)
    arguments = parser.parse_args()
    contexts = Path(os.environ["XDG_CONFIG_HOME"]) / "nats/context"
    context = json.loads((contexts / f"{arguments.context}.json").read_text())
    login = {"user": context["user"], "password": context["password"]}
    async with await nats.connect(context["url"], **login) as client:
        if arguments.command == "publish":
            await send_all(client, read_messages(arguments.source))
        else:
            await send_all(client, read_streams(arguments.source))
            await send_all(client, read_consumers(arguments.source))


if __name__ == "__main__":
    asyncio.run(main())
