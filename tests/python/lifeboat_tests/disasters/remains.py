"""Finds what a disaster has left on disks, in running servers, and in the backup."""

import contextlib
import json
from dataclasses import dataclass

from lifeboat_tests.disasters.draw import Fate
from lifeboat_tests.disasters.ledger import MIRROR, UPSTREAM, find_ids
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.disasters.workload import ACKNOWLEDGED, CONSUMER_REPLICAS, is_log


@dataclass
class Remains:
    """What any source still has of a stream."""

    # Those of a disk include removed messages, which stay in their block.
    ids: set[str]
    ack_floors: dict[str, int]
    # The changes since the backup that have survived.
    edits: dict[str, object]
    new_consumer: str | None


def read_disks(site: Site, pattern: str) -> list[bytes]:
    paths = site.directory.glob(f"n*/jetstream/shop/streams/{pattern}")
    contents = []
    for path in paths:
        # A running server can delete a file.
        with contextlib.suppress(FileNotFoundError):
            contents.append(path.read_bytes())
    return contents


async def find_served(site: Site) -> set[str]:
    """Returns the streams whose leader has all messages."""
    served = set()
    for node in site.awake_nodes():
        # A paused server can block the way to another region.
        system = await site.login("sys", node)
        body = {"server_name": node, "account": "shop", "streams": True}
        report = await system.request("$SYS.REQ.SERVER.PING.JSZ", body)
        for account in report["data"].get("account_details", []):
            served |= {
                stream["name"]
                for stream in account.get("stream_detail", [])
                if stream["state"]["messages"]
                == len(site.ledger.content(stream["name"]))
                and stream.get("cluster", {"leader": node}).get("leader") == node
            }
    return served


def is_led_by_empty_server(site: Site, consumer: str) -> bool:
    """Such a leader has reset the other replicas, although their files change later."""
    fates = zip(site.nodes, site.disaster.fates)
    empty = (node for node, fate in fates if fate in (Fate.EMPTY, Fate.WIPED))
    logs = (site.processes[node].log.read_text() for node in empty)
    election = f"new consumer leader for 'shop > {consumer}'"
    return any(election in log.rpartition("Starting nats-server")[2] for log in logs)


def find_ack_floors(site: Site, stream: str) -> dict[str, int]:
    floors = {}
    for consumer in CONSUMER_REPLICAS if is_log(stream) else ():
        # After two bytes of header come the two floors, each in one byte here.
        states = read_disks(site, f"{stream}/obs/{consumer}/o.dat")
        is_on_disk = any(state[3:4] == bytes([2 * ACKNOWLEDGED]) for state in states)
        if is_on_disk and not is_led_by_empty_server(site, f"{stream} > {consumer}"):
            floors[consumer] = 2 * ACKNOWLEDGED
        elif site.disaster.has_backup:
            floors[consumer] = ACKNOWLEDGED
    return floors


def find_remains_of(site: Site, stream: str, is_served: bool) -> Remains:
    ledger = site.ledger
    blocks = read_disks(site, f"{stream}/msgs/*.blk")
    ledger.on_disks[stream] = find_ids(b" ".join(blocks))
    ids = ledger.on_disks[stream] | ledger.saved.get(stream, set())
    if is_served:
        ids |= ledger.content(stream)
    # A later message counts only if it was acknowledged, which the oracle checks.
    ids = {found for found in ids if ledger.entries[found].sent_at < ledger.failed_at}

    edits = ledger.edits.get(stream, {})
    configs = map(json.loads, read_disks(site, f"{stream}/meta.inf"))
    has_edits = is_served or any(config | edits == config for config in configs)
    consumer = ledger.new_consumers.get(stream)
    has_consumer = bool(read_disks(site, f"{stream}/obs/{consumer}/meta.inf"))
    return Remains(
        ids,
        find_ack_floors(site, stream) if ids else {},
        edits if has_edits and ids else {},
        consumer if has_consumer and ids else None,
    )


def find_remains(site: Site, served: set[str]) -> dict[str, Remains]:
    remains = {
        stream: find_remains_of(site, stream, stream in served)
        for stream in site.ledger.streams
    }
    if MIRROR in remains:
        remains[UPSTREAM].ids |= remains[MIRROR].ids
    return remains
