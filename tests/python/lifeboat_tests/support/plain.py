"""A plain client of one account. It shares no code with Lifeboat."""

import asyncio
import base64
import json
import time
from collections.abc import Awaitable, Callable

from nats.aio.client import Client
from nats.errors import Error

from lifeboat_tests.support.jwts import Json


async def until[T](probe: Callable[[], Awaitable[T]], seconds: int = 60) -> T:
    """Repeats a probe while it fails."""
    deadline, pause = time.monotonic() + seconds, 0.005
    while True:
        try:
            return await probe()
        except AssertionError, Error, OSError, TimeoutError:
            if time.monotonic() > deadline:
                raise
        await asyncio.sleep(pause)
        pause = min(2 * pause, 0.1)


class Plain:
    def __init__(self, name: str, client: Client) -> None:
        self.name, self.client, self.published = name, client, 0

    async def request(self, subject: str, body: Json | None = None) -> Json:
        payload = json.dumps(body).encode() if body else b""
        response = await self.client.request(subject, payload, timeout=2)
        return dict(json.loads(response.data))

    async def api(self, call: str, body: Json | None = None) -> Json:
        """Waits for elections. The response is empty for "not found"."""

        async def probe() -> Json:
            response = await self.request(f"$JS.API.{call}", body)
            assert response.get("error", {"code": 404})["code"] == 404, response
            return {} if "error" in response else response

        return await until(probe)

    async def create(self, stream: str, **config: object) -> None:
        if "mirror" not in config:
            config.setdefault("subjects", [f"{stream}.>"])
        await self.api(f"STREAM.CREATE.{stream}", {"name": stream, **config})

    async def add_consumer(self, stream: str, name: str) -> None:
        config = {"durable_name": name, "ack_policy": "explicit", "ack_wait": 10**9}
        body = {"stream_name": stream, "config": config}
        await self.api(f"CONSUMER.CREATE.{stream}.{name}", body)

    async def publish(self, stream: str, count: int) -> list[str]:
        """Each payload is unique, and begins with the name of the account."""

        async def probe() -> str:
            headers = {"Nats-Msg-Id": payload}
            response = await self.client.request(
                f"{stream}.x", payload.encode(), timeout=2, headers=headers
            )
            assert "error" not in json.loads(response.data), response.data
            return payload

        payloads = []
        for _ in range(count):
            self.published += 1
            payload = f"{self.name} {stream} {time.time_ns()} {self.published}"
            payloads.append(await until(probe))
        return payloads

    async def publish_until_rejected(self, stream: str) -> None:
        """A server that can't write may not respond at all."""
        for _ in range(1000):
            try:
                response = await self.client.request(f"{stream}.x", bytes(5000), 10)
            except Error:
                return
            if "error" in json.loads(response.data):
                return
        raise AssertionError(f"{stream} takes every message")

    async def streams(self) -> list[str]:
        return sorted((await self.api("STREAM.NAMES"))["streams"] or [])

    async def read(self, stream: str) -> list[str]:
        state = (await self.api(f"STREAM.INFO.{stream}"))["state"]
        payloads = []
        for sequence in range(max(state["first_seq"], 1), state["last_seq"] + 1):
            if found := await self.api(f"STREAM.MSG.GET.{stream}", {"seq": sequence}):
                payloads.append(base64.b64decode(found["message"]["data"]).decode())
        return payloads

    async def wait_for(self, stream: str, payloads: list[str]) -> None:
        async def probe() -> None:
            lacking = set(payloads) - set(await self.read(stream))
            assert not lacking, f"{self.name}/{stream} lacks {len(lacking)} messages"

        await until(probe)
