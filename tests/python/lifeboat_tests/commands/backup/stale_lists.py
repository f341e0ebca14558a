"""A meta leader that is cut off lists the streams without the newest ones."""

import asyncio
import json
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.support.proxy import Proxy
from lifeboat_tests.support.servers import Servers

# A round lists the streams at its start and at its end.
LISTS_OF_A_ROUND = 2


class StaleProxy(Proxy):
    """Leaves the stream NEW out of the next lists of names."""

    stale_lists = 0

    async def read_response(self, line: bytes, reader: asyncio.StreamReader) -> bytes:
        frame = await super().read_response(line, reader)
        if not self.stale_lists or b"stream_names_response" not in frame:
            return frame
        self.stale_lists -= 1
        response = json.loads(frame.removeprefix(line))
        response["streams"].remove("NEW")
        response["total"] -= 1
        # The padding keeps the length that the first line states.
        body = json.dumps(response, separators=(",", ":")).encode()
        return line + body.ljust(len(frame) - len(line) - 2) + b"\r\n"


@slow
async def stale_lists_of_one_round_delete_no_stream(path: Path) -> None:
    async with Servers(path, nodes=3, accounts=("shop",)) as servers:
        await servers.start()
        shop, proxy = await servers.login("shop"), StaleProxy(servers)
        for stream in ("NEW", "OLD"):
            await shop.create(stream)
            await shop.publish(stream, 3)
        await proxy.start("shop")
        backup = "backup account --repo r --context proxy --json"
        await servers.expect(0, backup)

        proxy.stale_lists = LISTS_OF_A_ROUND
        result = (await servers.expect(12, backup)).json
        assert result["incidents"] == [] and "NEW" in result["point"]["streams"], result
        await servers.expect(0, backup)

        await shop.api("STREAM.DELETE.NEW")
        (incident,) = (await servers.expect(10, backup)).json["incidents"]
        assert incident["kind"] == "deleted", incident
