"""Clients that keep an account busy, and a login that is far from the server."""

import asyncio
import contextlib
import json
from collections.abc import Awaitable, Callable

from nats.aio.msg import Msg

from lifeboat_tests.support.plain import Plain
from lifeboat_tests.support.servers import Servers


def repeat(
    servers: Servers, pause: float, action: Callable[[], Awaitable[object]]
) -> asyncio.Task[None]:
    """Repeats an action until the servers end. The task ends early only if it fails."""

    async def run() -> None:
        while True:
            await action()
            await asyncio.sleep(pause)

    task = asyncio.create_task(run())
    servers.callback(task.cancel)
    return task


async def add_worker(client: Plain, queue: str, output: str | None = None) -> None:
    """Finishes each job of a queue at once, after it has passed the job to `output`."""
    jetstream = client.client.jetstream(timeout=30)

    async def work(job: Msg) -> None:
        if output:
            await jetstream.publish(f"{output}.x", job.data)
        await job.ack()

    await jetstream.subscribe(f"{queue}.>", durable="worker", cb=work, manual_ack=True)


async def add_far_context(servers: Servers, account: str) -> None:
    """Adds the context `far`, whose round trip takes 20 ms."""
    loop = asyncio.get_running_loop()

    async def forward(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError):
            while data := await source.read(65536):
                loop.call_later(0.01, sink.write, data)
        loop.call_later(0.02, sink.close)

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        port = servers.processes["n1"].port
        from_server, to_server = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(forward(reader, to_server), forward(from_server, writer))

    listener = await asyncio.start_server(relay, "127.0.0.1", 0)
    servers.callback(listener.close)
    path = servers.directory / f"nats/context/{account}.json"
    context = json.loads(path.read_text())
    context["url"] = f"nats://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    servers.write("nats/context/far.json", json.dumps(context))
