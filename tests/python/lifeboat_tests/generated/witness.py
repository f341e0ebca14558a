"""Saves what a plain client sees of the account as `seen-MOMENT.json`."""

import json
import sys
import time
import zlib

from lifeboat_tests.generated.client import Client, connect_second


def main(moment: str) -> None:
    began, streams = time.time(), {}
    # The mirror is read first, so that new messages can't put it ahead of its upstream.
    clients = filter(None, [connect_second(), Client()])
    listed = [
        (c, n) for c in clients for n in c.request("STREAM.NAMES").get("streams") or []
    ]
    for client, name in listed:
        info = streams[name] = client.request(f"STREAM.INFO.{name}")
        info["consumers"] = client.read_consumers(name)
        # A mirror named COPY has only messages that its upstream has too.
        if moment in ("before", "after", "end") and not name.startswith("COPY"):
            info["messages"] = [
                [m.sequence, m.subject, zlib.crc32(m.payload), m.headers]
                for m in client.read_messages(info)
            ]
    with open(f"seen-{moment}.json", "w") as file:
        file.write(json.dumps({"time": began, "streams": streams}))


if __name__ == "__main__":
    main(sys.argv[1])
