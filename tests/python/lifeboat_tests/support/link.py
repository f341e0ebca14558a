"""A link with a round trip, which counts what clients publish, and can break.

As a program, it prints its port: `python -m lifeboat_tests.support.link PORT SECONDS`.
"""

import asyncio
import contextlib
import json
import re
import sys
from dataclasses import dataclass

from lifeboat_tests.support.servers import Servers

READ_BYTES = 1 << 20
PUBLISH = re.compile(rb"^H?PUB ", re.MULTILINE)


@dataclass(frozen=True)
class Packet:
    arrival: float
    data: bytes
    publishes: int


@dataclass
class Traffic:
    """What clients have published."""

    publishes: int = 0
    under_way: int = 0
    most_under_way: int = 0


class Link:
    def __init__(self, server_port: int, round_trip: float) -> None:
        self.server_port, self.delay = server_port, round_trip / 2
        self.traffic = Traffic()
        self.last_request = b""
        # After this many publishes, the link breaks once.
        self.limit: int | None = None

    async def listen(self) -> asyncio.Server:
        return await asyncio.start_server(self.relay, "127.0.0.1", 0, limit=READ_BYTES)

    async def relay(
        self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter
    ) -> None:
        from_server, to_server = await asyncio.open_connection(
            "127.0.0.1", self.server_port, limit=READ_BYTES
        )
        await asyncio.gather(
            self.carry(from_client, to_server), self.carry(from_server, to_client)
        )

    async def carry(
        self, source: asyncio.StreamReader, sink: asyncio.StreamWriter
    ) -> None:
        packets: asyncio.Queue[Packet | None] = asyncio.Queue()
        await asyncio.gather(self.receive(source, packets), self.deliver(packets, sink))

    async def receive(
        self, source: asyncio.StreamReader, packets: asyncio.Queue[Packet | None]
    ) -> None:
        clock = asyncio.get_running_loop()
        with contextlib.suppress(OSError):
            while data := await source.read(READ_BYTES):
                # Searching the chunks of a transfer would make the link the bottleneck.
                is_small = len(data) < READ_BYTES // 8
                count = len(PUBLISH.findall(data)) if is_small else 0
                traffic = self.traffic
                traffic.publishes += count
                self.last_request = data if count else self.last_request
                if count and self.limit is not None and traffic.publishes > self.limit:
                    self.limit = None
                    packets.put_nowait(Packet(clock.time(), data[: len(data) // 2], 0))
                    break
                traffic.under_way += count
                traffic.most_under_way = max(traffic.most_under_way, traffic.under_way)
                packets.put_nowait(Packet(clock.time() + self.delay, data, count))
        packets.put_nowait(None)

    async def deliver(
        self, packets: asyncio.Queue[Packet | None], sink: asyncio.StreamWriter
    ) -> None:
        clock = asyncio.get_running_loop()
        with contextlib.closing(sink), contextlib.suppress(OSError):
            while packet := await packets.get():
                if packet.arrival > clock.time():
                    await asyncio.sleep(packet.arrival - clock.time())
                self.traffic.under_way -= packet.publishes
                sink.write(packet.data)
                await sink.drain()


def add_context(servers: Servers, name: str, account: str, port: int) -> None:
    """Adds a context with the login of an account, and another port."""
    context = json.loads(
        (servers.directory / f"nats/context/{account}.json").read_text()
    )
    context["url"] = f"nats://127.0.0.1:{port}"
    servers.write(f"nats/context/{name}.json", json.dumps(context))


async def add_distant_context(servers: Servers, round_trip: float = 0.1) -> Link:
    """Adds the context `distant` for `shop`."""
    link = Link(servers.processes["n1"].port, round_trip)
    listener = await link.listen()
    servers.callback(listener.close)
    add_context(servers, "distant", "shop", listener.sockets[0].getsockname()[1])
    return link


async def main() -> None:
    listener = await Link(int(sys.argv[1]), float(sys.argv[2])).listen()
    print(listener.sockets[0].getsockname()[1], flush=True)
    await listener.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
