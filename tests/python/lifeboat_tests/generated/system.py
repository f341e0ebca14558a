"""A real server with accounts that have the same streams, and what clients find there."""

import contextlib
import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.generated.client import Client, Json
from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.server import Server

# The backups are of the first two. The last one gets what is restored.
OWN, OTHER, TARGET = "OWN", "OTHER", "TARGET"
CONFIGS: dict[str, Json] = {
    "LOG": {"subjects": ["LOG.*"]},
    "RING": {"subjects": ["RING.*"], "max_msgs": 8},
    "KEYS": {
        "subjects": ["KEYS.*"],
        "max_msgs_per_subject": 1,
        "allow_rollup_hdrs": True,
    },
    "JOBS": {"subjects": ["JOBS.*"], "retention": "workqueue"},
    "COPY": {"mirror": {"name": "RING"}},
}
TIME_LIMIT_SECONDS = 120


@dataclass(frozen=True)
class State:
    """A stream. Each payload is unique, and so is each description."""

    description: str
    messages: dict[int, bytes]
    subjects: dict[bytes, str]
    # The payloads that each consumer still has to process.
    backlogs: dict[str, frozenset[bytes]]

    @property
    def payloads(self) -> frozenset[bytes]:
        return frozenset(self.messages.values())


States = dict[str, State]


@dataclass
class Result:
    code: int
    output: Json
    text: str


class System(contextlib.ExitStack):
    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory, self.store = directory, directory / "store"
        self.server = Server(self, directory, "server")
        self.clients: dict[str, Client] = {}
        accounts = {
            name: {"jetstream": True, "users": [{"user": name, "password": name}]}
            for name in (OWN, OTHER, TARGET)
        }
        jetstream = {"store_dir": str(self.store)}
        self.server.configure({"jetstream": jetstream, "accounts": accounts})

    def start(self) -> None:
        self.server.start()
        self.server.wait_until_ready()
        self.clients = {name: Client(self.login(name)) for name in (OWN, OTHER, TARGET)}

    def stop(self, *, kills: bool = False) -> None:
        self.server.kill() if kills else self.server.stop()

    def login(self, account: str) -> dict[str, str]:
        url = self.server.address
        return {"NATS_URL": url, "NATS_USER": account, "NATS_PASSWORD": account}

    def call(self, line: str, account: str = OWN, preload: str = "") -> Result:
        """Runs Lifeboat in the directory of the system."""
        environment = {
            **self.login(account),
            "PATH": os.environ["PATH"],
            "HOME": str(self.directory),
            "LD_PRELOAD": preload,
        }
        done = subprocess.run(
            [find_lifeboat(), *line.split(), "--json"],
            cwd=self.directory,
            env=environment,
            capture_output=True,
            text=True,
            timeout=TIME_LIMIT_SECONDS,
            check=False,
        )
        output = json.loads(done.stdout or "{}")
        return Result(done.returncode, output, done.stdout + done.stderr)

    def names(self, account: str) -> list[str]:
        return self.clients[account].request("STREAM.NAMES").get("streams") or []

    def read(self, account: str) -> States:
        client, states = self.clients[account], {}
        for name in self.names(account):
            info = client.request(f"STREAM.INFO.{name}")
            stored = client.read_messages(info)
            messages = {m.sequence: m.payload for m in stored}
            subjects = {m.payload: m.subject for m in stored}
            backlogs = {
                consumer: frozenset(
                    payload
                    for sequence, payload in messages.items()
                    if sequence > own["ack_floor"]["stream_seq"]
                )
                for consumer, own in client.read_consumers(name).items()
            }
            description = info["config"]["description"]
            states[name] = State(description, messages, subjects, backlogs)
        return states

    def clear_target(self) -> None:
        for name in self.names(TARGET):
            self.clients[TARGET].request(f"STREAM.DELETE.{name}")
