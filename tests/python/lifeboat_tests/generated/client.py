"""A blocking client of the JetStream API.

Each case starts it several times, and importing nats-py would cost more CPU time than
all of its requests.
"""

import base64
import json
import os
import socket
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

Json = dict[str, Any]
SECOND_ACCOUNT = "STATS"
# The only stream of that account.
FAR_MIRROR = "COPYFAR"
PAUSE_END = "2999-01-01T00:00:00Z"
NOT_FOUND = 404
NO_RESPONDERS = b'{"error": {"code": 503}}'


class Message(NamedTuple):
    sequence: int
    subject: str
    headers: dict[str, str]
    payload: bytes


class Client:
    def __init__(self, environment: Mapping[str, str] = os.environ) -> None:
        self.environment = environment
        self.inbox, self.requests = f"_INBOX.{os.getpid()}", 0
        self.connect()

    def connect(self) -> None:
        host, _, port = self.environment["NATS_URL"].rpartition("@")[2].rpartition(":")
        connection = socket.create_connection((host, int(port)), timeout=5)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = connection.makefile("rwb")
        login = {
            "user": self.environment["NATS_USER"],
            "pass": self.environment["NATS_PASSWORD"],
        }
        options = {**login, "verbose": False, "headers": True, "no_responders": True}
        self.file.readline()
        self.file.write(f"CONNECT {json.dumps(options)}\r\n".encode())
        self.file.write(f"SUB {self.inbox}.* 1\r\n".encode())
        self.file.flush()

    def send(self, subject: str, payload: bytes, headers: dict[str, str]) -> str:
        """Returns the subject of the response."""
        self.requests += 1
        reply = f"{self.inbox}.{self.requests}"
        lines = ["NATS/1.0", *(f"{k}: {v}" for k, v in headers.items()), "", ""]
        head = "\r\n".join(lines).encode() if headers else b""
        line = f"HPUB {subject} {reply} {len(head)} {len(head + payload)}\r\n"
        self.file.write(line.encode() + head + payload + b"\r\n")
        return reply

    def receive(self) -> tuple[str, str, bytes]:
        """Returns the subject, the reply subject and the payload of a message."""
        while True:
            self.file.flush()
            verb, *words = self.file.readline().decode().split() or ["-ERR", "closed"]
            if verb == "-ERR":
                raise ConnectionError(" ".join(words))
            if verb == "PING":
                self.file.write(b"PONG\r\n")
            elif verb in ("MSG", "HMSG"):
                data = self.file.read(int(words.pop()) + 2)[:-2]
                head = int(words.pop()) if verb == "HMSG" else 0
                return words[0], "".join(words[2:]), data[head:]

    def request_all(self, api: str, bodies: list[Json]) -> list[Json]:
        """A response is empty for "not found". Retries while groups elect leaders."""
        deadline = time.monotonic() + 30
        while True:
            payloads = [json.dumps(body).encode() if body else b"" for body in bodies]
            replies = [self.send(f"$JS.API.{api}", each, {}) for each in payloads]
            try:
                received = {r[0]: r[2] for r in (self.receive() for _ in replies)}
                responses = [
                    json.loads(received[reply] or NO_RESPONDERS) for reply in replies
                ]
                errors = [each["error"] for each in responses if "error" in each]
                problems = [error for error in errors if error["code"] != NOT_FOUND]
                if not problems:
                    return [{} if "error" in each else each for each in responses]
            except TimeoutError as error:
                problems = [error]
                self.connect()
            if time.monotonic() > deadline:
                raise RuntimeError(f"{api} failed for 30 s: {problems[0]}")
            time.sleep(0.1)

    def request(self, api: str, body: Json | None = None) -> Json:
        return self.request_all(api, [body or {}])[0]

    def read_consumers(self, stream: str) -> dict[str, Json]:
        """Returns the information of the durable consumers."""
        names = self.request(f"CONSUMER.NAMES.{stream}").get("consumers") or []
        # The names of generated consumers begin with their mode.
        durables = [name for name in names if name.startswith(("pull", "idle"))]
        return {n: self.request(f"CONSUMER.INFO.{stream}.{n}") for n in durables}

    def read_messages(self, info: Json) -> list[Message]:
        """Reads a stream without a consumer, which would change the account."""
        name, state = info["config"]["name"], info["state"]
        first, messages = max(state["first_seq"], 1), []
        while True:
            bodies = [{"seq": n} for n in range(first, state["last_seq"] + 1)]
            responses = self.request_all(f"STREAM.MSG.GET.{name}", bodies)
            messages += [decode(each["message"]) for each in responses if each]
            if all(responses) or info["config"]["retention"] != "limits":
                return messages
            # A client may have replaced a key meanwhile, so read the successors too.
            first = state["last_seq"] + 1
            state = self.request(f"STREAM.INFO.{name}")["state"]


def connect_second() -> Client | None:
    """Connects with the context of the second account, if the drill has one."""
    path = f"{os.environ['XDG_CONFIG_HOME']}/nats/context/{SECOND_ACCOUNT}.json"
    if not os.path.exists(path):
        return None
    with open(path) as file:
        context = json.load(file)
    login = {"NATS_USER": context["user"], "NATS_PASSWORD": context["password"]}
    return Client({**os.environ, **login})


def decode(stored: Json) -> Message:
    lines = base64.b64decode(stored.get("hdrs", "")).decode().split("\r\n")[1:]
    pairs = (line.partition(":") for line in lines if line)
    headers = {name: value.strip() for name, _, value in pairs}
    payload = base64.b64decode(stored.get("data", ""))
    return Message(stored["seq"], stored["subject"], headers, payload)
