"""Five servers and MinIO on loopback, with links that can be cut."""

import asyncio
import contextlib
import json
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from lifeboat_tests.server import Process, Server, reserve_port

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
    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.directory = directory
        self.nodes = [Server(self, directory, f"n{node}") for node in NODES]
        self.routes = [reserve_port(self) for _ in NODES]
        self.spare = Server(self, directory, "spare")
        self.minio = Process(self, directory, "minio")
        self.nowhere = reserve_port(self)
        self.links: list[list[str]] = [[] for _ in NODES]
        self.isolated: set[int] = set()
        self.is_store_cut, self.password, self.store = False, 0, 0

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
        self.spare.configure(
            {"jetstream": {"store_dir": str(self.directory / "spare")}}
        )
        servers = [*self.nodes, self.spare]
        for server in servers:
            server.start()
        (self.directory / "minio/backups").mkdir(parents=True)
        address = f"127.0.0.1:{self.minio.port}"
        self.minio.spawn(
            minio,
            *f"server minio --certs-dir certs --address {address}".split(),
            MINIO_ROOT_USER=KEYS["AWS_ACCESS_KEY_ID"],
            MINIO_ROOT_PASSWORD=KEYS["AWS_SECRET_ACCESS_KEY"],
            MINIO_UPDATE="off",
            MINIO_BROWSER="off",
            MINIO_CALLHOME_ENABLE="off",
        )
        self.store = await self.link(self.minio.port, lambda: self.is_store_cut)
        for server in servers:
            await asyncio.to_thread(server.wait_until_ready)
        await asyncio.to_thread(self.minio.wait_until, "ready", self.is_store_ready)

    def is_store_ready(self) -> bool:
        connection = HTTPConnection("127.0.0.1", self.minio.port, timeout=5)
        with contextlib.closing(connection):
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == HTTPStatus.OK

    def rotate_password(self) -> None:
        """Gives the backup another password, in the servers and in its context."""
        self.password += 1
        login = {"user": "backup", "password": f"p{self.password}"}
        for node in NODES:
            config = {
                "server_name": f"n{node}",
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
            self.nodes[node].configure(config)
        urls = ",".join(server.url for server in self.nodes)
        (self.directory / "context.json").write_text(json.dumps({"url": urls, **login}))
