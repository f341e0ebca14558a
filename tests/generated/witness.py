"""Saves what a plain client sees of the account as `seen-MOMENT.json`."""

import json
import sys
import time
import zlib

from client import Client


def main(moment: str) -> None:
    began, client, streams = time.time(), Client(), {}
    for name in client.request("STREAM.NAMES").get("streams") or []:
        info = streams[name] = client.request(f"STREAM.INFO.{name}")
        info["consumers"] = client.read_consumers(name)
        if moment in ("before", "after", "end") and "mirror" not in info["config"]:
            info["messages"] = [
                [m.sequence, m.subject, zlib.crc32(m.payload), m.headers]
                for m in client.read_messages(info)
            ]
    with open(f"seen-{moment}.json", "w") as file:
        file.write(json.dumps({"time": began, "streams": streams}))


if __name__ == "__main__":
    main(sys.argv[1])
