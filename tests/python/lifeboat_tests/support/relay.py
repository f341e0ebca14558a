"""A login whose requests of one kind get no response."""

import asyncio
import contextlib
import json

from lifeboat_tests.support.servers import Servers


async def add_slow_context(servers: Servers, prefix: bytes, text: bytes = b"") -> None:
    """Adds the context `slow` for `shop`. It loses requests with this prefix and text."""
    silent = b"silent".ljust(len(prefix), b"_")

    async def forward(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.closing(sink), contextlib.suppress(OSError):
            while data := await source.read(65536):
                sink.write(data.replace(prefix, silent) if text in data else data)

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        port = servers.processes["n1"].port
        server = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(forward(reader, server[1]), forward(server[0], writer))

    # Without a subscriber, the server would respond that there is none.
    shop = await servers.login("shop")
    await shop.client.subscribe(f"{silent.decode()}.>")
    await shop.client.flush()
    listener = await asyncio.start_server(relay, "127.0.0.1", 0)
    servers.callback(listener.close)
    context = json.loads((servers.directory / "nats/context/shop.json").read_text())
    context["url"] = f"nats://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    servers.write("nats/context/slow.json", json.dumps(context))
