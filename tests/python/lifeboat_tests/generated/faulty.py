"""Five servers and MinIO on loopback, with links that can be cut."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path

NODES = range(5)
KEYS = {"AWS_ACCESS_KEY_ID": "lifeboat", "AWS_SECRET_ACCESS_KEY": "lifeboat-secret"}


async def forward(
    port: int,
    is_cut: Callable[[], bool],
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
) -> None:
    """A link that is cut drops its bytes, and closes when it heals."""

    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.closing(sink):
            while (data := await source.read(1 << 16)) and not is_cut():
                sink.write(data)
                await sink.drain()
            while is_cut():
                await asyncio.sleep(0.1)

    with (
        contextlib.suppress(OSError, asyncio.CancelledError),
        contextlib.closing(writer),
    ):
        responses, requests = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(copy(reader, requests), copy(responses, writer))


class FaultySystem(contextlib.ExitStack):
    def __init__(self, directory: Path, server: str) -> None:
        super().__init__()
        self.directory, self.server = directory, server
        self.clients = [self.reserve_port() for _ in NODES]
        self.routes = [self.reserve_port() for _ in NODES]
        self.spare, self.minio, self.nowhere = (self.reserve_port() for _ in range(3))
        self.links: list[list[str]] = [[] for _ in NODES]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.isolated: set[int] = set()
        self.is_store_cut, self.password, self.store = False, 0, 0

    def reserve_port(self) -> int:
        """A server can listen on the port, but the system gives it to no other."""
        held = self.enter_context(socket.socket())
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        return int(held.getsockname()[1])

    def spawn(self, log: str, *words: str, **more: str) -> subprocess.Popen[bytes]:
        with (self.directory / f"{log}.log").open("ab") as file:
            process = subprocess.Popen(
                words,
                cwd=self.directory,
                env=os.environ | more,
                stdout=file,
                stderr=file,
            )
        self.enter_context(process)
        self.callback(process.kill)
        return process

    async def link(self, port: int, is_cut: Callable[[], bool]) -> int:
        proxy = await asyncio.start_server(partial(forward, port, is_cut), "127.0.0.1")
        self.callback(proxy.close)
        return int(proxy.sockets[0].getsockname()[1])

    def are_apart(self, node: int, other: int) -> bool:
        return (node in self.isolated) != (other in self.isolated)

    async def start(self, minio: str) -> None:
        for node in NODES:
            for other in NODES[:node] or [1]:
                is_cut = partial(self.are_apart, node, other)
                port = await self.link(self.routes[other], is_cut)
                self.links[node].append(f"nats://127.0.0.1:{port}")
        self.rotate_password()
        for node in NODES:
            self.start_node(node)
        self.spawn(
            "spare", self.server, *f"-js -sd spare -a 127.0.0.1 -p {self.spare}".split()
        )
        (self.directory / "minio/backups").mkdir(parents=True)
        self.spawn(
            "minio",
            minio,
            *f"server minio --certs-dir certs --address 127.0.0.1:{self.minio}".split(),
            MINIO_ROOT_USER=KEYS["AWS_ACCESS_KEY_ID"],
            MINIO_ROOT_PASSWORD=KEYS["AWS_SECRET_ACCESS_KEY"],
            MINIO_UPDATE="off",
            MINIO_BROWSER="off",
            MINIO_CALLHOME_ENABLE="off",
        )
        self.store = await self.link(self.minio, lambda: self.is_store_cut)

    def start_node(self, node: int) -> None:
        self.processes[node] = self.spawn(
            f"n{node}", self.server, "-c", f"n{node}.conf"
        )

    def rotate_password(self) -> None:
        """Gives the backup another password, in the servers and in its context."""
        self.password += 1
        login = {"user": "backup", "password": f"p{self.password}"}
        for node in NODES:
            config = {
                "server_name": f"n{node}",
                "listen": f"127.0.0.1:{self.clients[node]}",
                "jetstream": {"store_dir": str(self.directory / f"n{node}")},
                "authorization": {"users": [login, {"user": "app", "password": "app"}]},
                "cluster": {
                    "name": "faulty",
                    "listen": f"127.0.0.1:{self.routes[node]}",
                    # Otherwise servers would find each other beside the links.
                    "advertise": f"127.0.0.1:{self.nowhere}",
                    "routes": self.links[node],
                },
            }
            (self.directory / f"n{node}.conf").write_text(json.dumps(config))
        for process in self.processes.values():
            process.send_signal(signal.SIGHUP)
        urls = ",".join(f"nats://127.0.0.1:{port}" for port in self.clients)
        (self.directory / "context.json").write_text(json.dumps({"url": urls, **login}))
