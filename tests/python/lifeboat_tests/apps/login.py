"""An application for tests: publishes orders with the login that its arguments name, whatever the URL has."""

import asyncio
import contextlib
import json
import os
import ssl
import sys
from typing import Any
from urllib.parse import urlsplit

import nats
from nats.errors import Error


async def main() -> None:
    options: dict[str, Any] = json.loads(sys.argv[1])
    if "tls" in options:
        ca = os.path.expandvars(options["tls"])
        options["tls"] = ssl.create_default_context(cafile=ca or None)
    url = urlsplit(os.environ["NATS_URL"])
    address = f"{url.scheme}://{url.hostname}:{url.port}"
    client = await nats.connect(address, reconnect_time_wait=0.1, **options)
    jetstream = client.jetstream()
    while True:
        with contextlib.suppress(Error, TimeoutError):
            await jetstream.publish("orders.new", b"order" * 20000, timeout=1)
        await asyncio.sleep(0.01)


asyncio.run(main())
