"""MQTT devices with clean sessions, whose state the server deletes when they leave."""

import asyncio

CONNECT, SUBSCRIBE, DISCONNECT = 0x10, 0x82, 0xE0


def text(value: str) -> bytes:
    return len(value).to_bytes(2, "big") + value.encode()


def packet(kind: int, body: bytes = b"") -> bytes:
    return bytes([kind, len(body)]) + body


async def connect(port: int, name: str) -> asyncio.StreamWriter:
    """Subscribes with QoS 1, for which the server creates a durable consumer."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    # Protocol level 4; a user, a password and a clean session; no keep-alive.
    header = text("MQTT") + b"\x04\xc2\x00\x00"
    writer.write(
        packet(CONNECT, header + text(name) + text("shop") + text("secret-shop"))
    )
    assert await asyncio.wait_for(reader.read(4), 20) == b"\x20\x02\x00\x00"
    writer.write(packet(SUBSCRIBE, b"\x00\x01" + text(f"commands/{name}") + b"\x01"))
    assert await asyncio.wait_for(reader.read(5), 20) == b"\x90\x03\x00\x01\x01"
    return writer


def disconnect(device: asyncio.StreamWriter) -> None:
    device.write(packet(DISCONNECT))
    device.close()
