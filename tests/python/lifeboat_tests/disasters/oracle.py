"""Finds what a disaster has left, and checks that the recovery has kept it."""

from __future__ import annotations

from dataclasses import dataclass

from lifeboat_tests.disasters.site import (
    ACKNOWLEDGED,
    CONSUMER_REPLICAS,
    PUBLISHED,
    Site,
    consume,
)


@dataclass
class Remains:
    """What a stream still has on a disk, in a running server, or in the backup."""

    payloads: list[str]
    ack_floors: dict[str, int]


def read_disks(site: Site, pattern: str) -> list[bytes]:
    paths = site.directory.glob(f"n*/jetstream/shop/streams/{pattern}")
    return [path.read_bytes() for path in paths]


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
                if stream["state"]["messages"] == 2 * PUBLISHED
                and stream.get("cluster", {"leader": node}).get("leader") == node
            }
    return served


async def find_remains(site: Site) -> dict[str, Remains]:
    served, has_backup = await find_served(site), site.disaster.has_backup
    remains = {}
    for stream, published in site.published.items():
        blocks = b"".join(read_disks(site, f"{stream}/msgs/*.blk"))
        saved = published[:PUBLISHED] if has_backup else []
        payloads = [
            payload
            for payload in published
            if stream in served or payload in saved or payload.encode() in blocks
        ]
        floors = dict.fromkeys(CONSUMER_REPLICAS, ACKNOWLEDGED) if has_backup else {}
        for consumer in CONSUMER_REPLICAS:
            # After two bytes of header come the two floors, each in one byte here.
            states = read_disks(site, f"{stream}/obs/{consumer}/o.dat")
            if any(state[3:4] == bytes([2 * ACKNOWLEDGED]) for state in states):
                floors[consumer] = 2 * ACKNOWLEDGED
        if payloads:
            remains[stream] = Remains(payloads, floors)
    return remains


async def check_recovery(site: Site, remains: dict[str, Remains]) -> None:
    shop = await site.login("shop")
    streams = await shop.streams()
    for stream, expected in remains.items():
        assert stream in streams, f"{stream} is gone"
        lost = set(expected.payloads) - set(await shop.read(stream))
        assert not lost, f"{stream} has lost {len(lost)} messages"
        for consumer, floor in expected.ack_floors.items():
            sequence = await consume(shop, stream, consumer)
            assert floor < sequence <= 2 * ACKNOWLEDGED + 1, (
                f"{stream}/{consumer} was at {floor}, and continues with {sequence}"
            )
    for stream in streams:
        stored = await shop.read(stream)
        assert len(stored) == len(set(stored)) or stream.startswith("ballast"), stream
        # No disk has had the messages of a stream in memory.
        later = [] if "memory" in stream else site.later.get(stream, [])
        lost = set(later) - set(stored)
        assert not lost, f"{stream} has lost {len(lost)} of {len(later)} later messages"
        await shop.publish(stream, 1)


async def check_next_day(site: Site) -> None:
    """The usual backup, audit and triage need no option for what has happened."""
    logins = site.logins()
    await site.expect(0, f"backup system b/tuesday {logins}")
    await site.expect(0, f"audit --all-accounts --backups b {logins}")
    await site.expect(0, f"triage --backups b {logins}")
