"""Three servers with TLS and separate users, and a client that knows their content."""

import asyncio
import base64
import json
import shutil
import ssl
import subprocess
from contextlib import AsyncExitStack, suppress
from pathlib import Path

import nats
from nats.aio.client import Client
from nats.errors import Error

from lifeboat_tests.server import Server, reserve_port
from lifeboat_tests.support.jwts import Json

STREAMS: dict[str, Json] = {
    "ORDERS": {"subjects": ["orders.>"], "num_replicas": 3},
    "JOBS": {"subjects": ["jobs.>"], "num_replicas": 3, "retention": "workqueue"},
    "AUDIT": {"subjects": ["audit.>"], "num_replicas": 1},
}
READS = ["INFO", "*.NAMES", "*.LIST", "*.NAMES.*", "*.LIST.*", "*.INFO.>"]
SNAPSHOTS = ["STREAM.SNAPSHOT.*", "STREAM.MSG.GET.*", "DIRECT.GET.>"]
PUBLISHES = {
    "service": ["$JS.API.>", "$JS.ACK.>", "orders.>", "jobs.>", "audit.>"],
    "backup": [*(f"$JS.API.{api}" for api in READS + SNAPSHOTS), "$JS.SNAPSHOT.ACK.>"],
    "restore": ["$JS.API.>", "$JS.SNAPSHOT.>", "_INBOX.>"],
}
CERTIFICATE = """openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes
    -keyout key.pem -out ca.pem -subj /CN=nats -addext subjectAltName=IP:127.0.0.1
    -addext basicConstraints=CA:FALSE"""
ATTEMPTS = 120


class Production:
    def __init__(self, stack: AsyncExitStack, directory: Path) -> None:
        self.stack, self.directory = stack, directory
        self.servers = [Server(stack, directory, f"n{number}") for number in (1, 2, 3)]
        self.url = f"tls://{self.servers[0].address}"
        self.client = Client()
        # The payloads that each stream has to have, in order.
        self.owed: dict[str, list[bytes]] = {name: [] for name in STREAMS}
        subprocess.run(
            CERTIFICATE.split(), cwd=directory, check=True, capture_output=True
        )
        self.configure_servers()
        self.write_contexts()

    def configure_servers(self) -> None:
        routes = [f"127.0.0.1:{reserve_port(self.stack)}" for _ in self.servers]
        users = [
            {
                "user": name,
                "password": f"{name}-secret",
                "permissions": {"publish": subjects, "subscribe": "_INBOX.>"},
            }
            for name, subjects in PUBLISHES.items()
        ]
        for server, route in zip(self.servers, routes, strict=True):
            server.configure(
                {
                    "server_name": server.name,
                    "tls": {
                        "cert_file": "ca.pem",
                        "key_file": "key.pem",
                        "timeout": 30,
                    },
                    "jetstream": {"store_dir": server.name},
                    "cluster": {
                        "name": "production",
                        "listen": route,
                        "routes": [f"nats://{address}" for address in routes],
                    },
                    "accounts": {"SHOP": {"jetstream": "enabled", "users": users}},
                }
            )

    def write_contexts(self) -> None:
        contexts = self.directory / "nats/context"
        contexts.mkdir(parents=True)
        for name in PUBLISHES:
            context = {
                "url": self.url,
                "user": name,
                "password": f"{name}-secret",
                "ca": str(self.directory / "ca.pem"),
            }
            (contexts / f"{name}.json").write_text(json.dumps(context))

    async def start(self) -> None:
        """Starts the stopped servers, and then the service, which creates its streams."""
        for server in self.servers:
            if not server.is_running:
                server.start()
                server.wait_until_ready()
        trust = ssl.create_default_context(cafile=self.directory / "ca.pem")
        self.client = await nats.connect(
            self.url,
            user="service",
            password="service-secret",
            tls=trust,
            connect_timeout=30,
        )
        self.stack.push_async_callback(self.client.close)
        for name, config in STREAMS.items():
            await self.insist(f"STREAM.CREATE.{name}", {"name": name, **config})
            consumer = {"durable_name": "worker", "ack_policy": "explicit"}
            await self.insist(
                f"CONSUMER.DURABLE.CREATE.{name}.worker",
                {"stream_name": name, "config": consumer},
            )

    async def request(self, api: str, body: Json) -> Json:
        """Repeats a request until the servers give a final response."""
        for _ in range(ATTEMPTS):
            with suppress(Error, TimeoutError):
                payload = json.dumps(body).encode() if body else b""
                reply = await self.client.request(f"$JS.API.{api}", payload, timeout=1)
                response: Json = json.loads(reply.data)
                if "error" not in response or response["error"]["code"] == 404:
                    return response
            await asyncio.sleep(0.25)
        raise TimeoutError(api)

    async def insist(self, api: str, body: Json) -> None:
        response = await self.request(api, body)
        assert "error" not in response, response

    async def publish(self, phase: str, streams: list[str]) -> None:
        for name in streams:
            for number in range(5):
                payload = f"{phase} {number}".encode()
                await self.client.jetstream(timeout=30).publish(
                    f"{name.lower()}.new", payload
                )
                self.owed[name].append(payload)

    async def lose(self, disaster: str) -> None:
        """Destroys all disks, or that of AUDIT, whose survivors have newer messages."""
        victims = self.servers
        if disaster == "lost-single-replica":
            await self.publish("after the backup", ["ORDERS", "JOBS"])
            info = await self.request("STREAM.INFO.AUDIT", {})
            victims = [
                server for server in victims if server.name == info["cluster"]["leader"]
            ]
        await self.client.close()
        for server in victims:
            server.kill()
            shutil.rmtree(self.directory / server.name)
        await self.start()

    async def is_whole(self, name: str) -> bool:
        info = await self.request(f"STREAM.INFO.{name}", {})
        consumer = await self.request(f"CONSUMER.INFO.{name}.worker", {})
        if (
            "error" in info | consumer
            or info["config"] != info["config"] | STREAMS[name]
        ):
            return False
        for sequence, payload in enumerate(self.owed[name], 1):
            stored = await self.request(f"STREAM.MSG.GET.{name}", {"seq": sequence})
            if (
                "error" in stored
                or base64.b64decode(stored["message"]["data"]) != payload
            ):
                return False
        return True
