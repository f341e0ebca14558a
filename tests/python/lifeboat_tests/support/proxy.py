"""A login whose requests a test sees first, and can reject in place of the server."""

import asyncio
import contextlib
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.servers import Servers

NO_STORAGE = {"code": 500, "err_code": 10047, "description": "insufficient storage"}
BAD_REQUEST = {"code": 400, "err_code": 10003, "description": "rejected by the test"}


@dataclass(frozen=True)
class Request:
    subject: str
    reply: str
    payload: bytes


# Returns the error with which a request is rejected, or nothing to pass it on.
Rule = Callable[[Request], Awaitable[Json | None]]


async def pass_all(_request: Request) -> None:
    return None


def rejection(request: Request, error: Json) -> bytes:
    """Returns the frame with which the server delivers an error to the sender."""
    response = json.dumps({"error": error})
    return f"PUB {request.reply} {len(response)}\r\n{response}\r\n".encode()


class Proxy:
    """Serves the context `proxy`, which has the login of an account."""

    def __init__(self, servers: Servers) -> None:
        self.servers = servers
        self.rule: Rule = pass_all
        # Fields that replace those of the server's greeting, such as its version.
        self.greeting: Json = {}

    async def start(self, account: str) -> None:
        listener = await asyncio.start_server(self.relay, "127.0.0.1", 0)
        self.servers.callback(listener.close)
        path = self.servers.directory / f"nats/context/{account}.json"
        context = json.loads(path.read_text())
        context["url"] = f"nats://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        self.servers.write("nats/context/proxy.json", json.dumps(context))

    async def relay(
        self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter
    ) -> None:
        port = self.servers.processes["n1"].port
        from_server, to_server = await asyncio.open_connection("127.0.0.1", port)
        ends = (OSError, asyncio.IncompleteReadError)

        async def forward_responses() -> None:
            with contextlib.closing(to_client), contextlib.suppress(*ends):
                while line := await from_server.readline():
                    to_client.write(await self.read_response(line, from_server))

        async def forward_requests() -> None:
            with contextlib.closing(to_server), contextlib.suppress(*ends):
                while line := await from_client.readline():
                    to_server.write(await self.read_frame(line, from_client))

        await asyncio.gather(forward_requests(), forward_responses())

    async def read_response(self, line: bytes, reader: asyncio.StreamReader) -> bytes:
        """Returns what the client gets. A server repeats its greeting after the login."""
        if line.startswith(b"INFO"):
            info = json.loads(line.removeprefix(b"INFO")) | self.greeting
            return f"INFO {json.dumps(info)}\r\n".encode()
        if line.startswith((b"MSG", b"HMSG")):
            return line + await reader.readexactly(int(line.split()[-1]) + 2)
        return line

    async def read_frame(self, line: bytes, reader: asyncio.StreamReader) -> bytes:
        """Returns what the server gets: the frame, or the error for its sender."""
        verb, *words = line.decode().split()
        if verb not in ("PUB", "HPUB"):
            return line
        body = await reader.readexactly(int(words.pop()) + 2)
        header_bytes = int(words.pop()) if verb == "HPUB" else 0
        reply = words[1] if len(words) > 1 else ""
        request = Request(words[0], reply, body[header_bytes:-2])
        return await self.pass_on(request, line + body)

    async def pass_on(self, request: Request, frame: bytes) -> bytes:
        if not request.reply or not request.subject.startswith("$JS."):
            return frame
        error = await self.rule(request)
        return rejection(request, error) if error else frame
