"""The baseline of benchmarks: moves the snapshots of an account, and checks nothing.

It takes the arguments of `lifeboat`: `backup|restore account DIRECTORY --context NAME`.
It uses a socket, because a client library in Python would be the bottleneck.
"""

import argparse
import json
import os
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

CHUNK_BYTES = 512 << 10
CHUNKS_IN_FLIGHT = 8
TIMEOUT_SECONDS = 120
RESPONSES = "mover.responses"
CHUNKS = "mover.chunks"


@dataclass(frozen=True)
class Message:
    subject: str
    reply: str | None
    payload: bytes

    def decode(self) -> dict[str, Any]:
        response = dict(json.loads(self.payload))
        assert "error" not in response, response
        return response


class Connection:
    """It does not ask for headers, so the server sends only `MSG`."""

    def __init__(self, context: dict[str, str]) -> None:
        url = urlsplit(context["url"])
        address = (url.hostname, url.port or 4222)
        self.socket = socket.create_connection(address, TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        self.input = self.socket.makefile("rb")
        login = {"user": context["user"], "pass": context["password"], "verbose": False}
        self.socket.sendall(f"CONNECT {json.dumps(login)}\r\n".encode())
        # With a wildcard, the server waits two seconds before each snapshot (measured).
        self.socket.sendall(f"SUB {RESPONSES} 1\r\nSUB {CHUNKS} 2\r\n".encode())

    def publish(self, subject: str, payload: bytes = b"", reply: str = "") -> None:
        line = f"PUB {subject} {reply} {len(payload)}".encode()
        self.socket.sendall(b"\r\n".join([line, payload, b""]))

    def next_message(self) -> Message:
        for line in self.input:
            if line.startswith(b"PING"):
                self.socket.sendall(b"PONG\r\n")
            elif line.startswith(b"MSG"):
                _, subject, _, *reply, size = line.decode().split()
                payload = self.input.read(int(size))
                return Message(subject, next(iter(reply), None), payload)
        raise ConnectionError("the server has closed the connection")

    def request(self, subject: str, payload: bytes = b"") -> dict[str, Any]:
        self.publish(subject, payload, RESPONSES)
        return self.next_message().decode()


def save_stream(connection: Connection, target: Path) -> None:
    options = {
        "deliver_subject": CHUNKS,
        "chunk_size": CHUNK_BYTES,
        "window_size": CHUNKS_IN_FLIGHT * CHUNK_BYTES,
    }
    subject = f"$JS.API.STREAM.SNAPSHOT.{target.stem}"
    connection.publish(subject, json.dumps(options).encode(), RESPONSES)
    response = None
    has_ended = False
    with target.open("wb") as archive:
        while response is None or not has_ended:
            message = connection.next_message()
            if message.subject == RESPONSES:
                response = message.decode()
                continue
            if message.reply:
                connection.publish(message.reply)
            archive.write(message.payload)
            has_ended = not message.payload
        archive.flush()
        os.fsync(archive)
    metadata = {"config": response["config"], "state": response["state"]}
    target.with_suffix(".json").write_text(json.dumps(metadata))


def restore_stream(connection: Connection, source: Path) -> None:
    metadata = source.with_suffix(".json").read_bytes()
    response = connection.request(f"$JS.API.STREAM.RESTORE.{source.stem}", metadata)
    subject = response["deliver_subject"]
    offsets = range(0, source.stat().st_size, CHUNK_BYTES)
    with source.open("rb") as archive:
        for number in range(len(offsets)):
            if number >= CHUNKS_IN_FLIGHT:
                connection.next_message()
            connection.publish(subject, archive.read(CHUNK_BYTES), RESPONSES)
    for _ in offsets[:CHUNKS_IN_FLIGHT]:
        connection.next_message()
    restored = connection.request(subject)["state"]
    assert restored["messages"] == json.loads(metadata)["state"]["messages"], restored


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["backup", "restore"])
    parser.add_argument("scope", choices=["account"])
    parser.add_argument("directory", type=Path)
    parser.add_argument("--context", required=True)
    arguments = parser.parse_args()
    contexts = Path(os.environ["XDG_CONFIG_HOME"]) / "nats/context"
    context = json.loads((contexts / f"{arguments.context}.json").read_text())
    connection = Connection(context)
    if arguments.command == "backup":
        arguments.directory.mkdir(exist_ok=True)
        for stream in connection.request("$JS.API.STREAM.NAMES")["streams"]:
            save_stream(connection, arguments.directory / f"{stream}.s2")
    else:
        for source in arguments.directory.glob("*.s2"):
            restore_stream(connection, source)


if __name__ == "__main__":
    main()
