"""A real server with accounts that have the same streams, and what clients find there."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.generated.client import Client, Json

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
VERSION = os.environ.get("LIFEBOAT_SERVER_VERSION", "2.15.1")


@dataclass(frozen=True)
class State:
    """A stream. Each payload is unique, and so is each description."""

    description: str
    messages: dict[int, bytes]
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


class System:
    def __init__(self, directory: Path, server: str, lifeboat: str) -> None:
        self.directory, self.binaries = directory, (server, lifeboat)
        self.store = directory / "store"
        self.process: subprocess.Popen[bytes] | None = None
        self.clients: dict[str, Client] = {}
        self.port = 0
        accounts = {
            name: {"jetstream": True, "users": [{"user": name, "password": name}]}
            for name in (OWN, OTHER, TARGET)
        }
        config = {
            "listen": "127.0.0.1:-1",
            "ports_file_dir": str(directory),
            "jetstream": {"store_dir": str(self.store)},
            "accounts": accounts,
        }
        (directory / "server.conf").write_text(json.dumps(config, indent=1))

    def start(self) -> None:
        command = [self.binaries[0], "-c", str(self.directory / "server.conf")]
        with (self.directory / "server.log").open("ab") as log:
            self.process = subprocess.Popen(command, stderr=log)
        deadline = time.monotonic() + 30
        while True:
            try:
                ports = next(self.directory.glob(f"*_{self.process.pid}.ports"))
                url = json.loads(ports.read_text())["nats"][0]
                self.port = int(url.rpartition(":")[2])
                names = (OWN, OTHER, TARGET)
                self.clients = {name: Client(self.login(name)) for name in names}
                return
            except (StopIteration, ValueError, OSError, socket.timeout):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.01)

    def stop(self, *, kills: bool = False) -> None:
        if self.process:
            self.process.kill() if kills else self.process.terminate()
            self.process.wait(TIME_LIMIT_SECONDS)
        self.process = None

    def login(self, account: str) -> dict[str, str]:
        url = f"127.0.0.1:{self.port}"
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
            [self.binaries[1], *line.split(), "--json"],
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
            messages = {m.sequence: m.payload for m in client.read_messages(info)}
            backlogs = {
                consumer: frozenset(
                    payload
                    for sequence, payload in messages.items()
                    if sequence > own["ack_floor"]["stream_seq"]
                )
                for consumer, own in client.read_consumers(name).items()
            }
            states[name] = State(info["config"]["description"], messages, backlogs)
        return states

    def clear_target(self) -> None:
        for name in self.names(TARGET):
            self.clients[TARGET].request(f"STREAM.DELETE.{name}")
