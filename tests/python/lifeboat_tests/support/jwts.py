"""Keys and JWTs of an operator, its accounts and their users."""

import base64
import binascii
import json
import time
from typing import Any

from nacl.signing import SigningKey

Json = dict[str, Any]
UNLIMITED = dict.fromkeys(["subs", "data", "payload"], -1)


def encode_key(prefix: bytes, key: bytes) -> str:
    checksum = binascii.crc_hqx(prefix + key, 0).to_bytes(2, "little")
    return base64.b32encode(prefix + key + checksum).decode().rstrip("=")


def encode_part(part: bytes) -> str:
    return base64.urlsafe_b64encode(part).decode().rstrip("=")


class Key:
    def __init__(self, kind: str) -> None:
        self.kind, self.pair = kind, SigningKey.generate()
        letter = ord(kind[0]) - ord("a")
        self.public = encode_key(bytes([letter << 3]), bytes(self.pair.verify_key))
        prefix = (ord("s") - ord("a")) << 11 | letter << 6
        self.seed = encode_key(prefix.to_bytes(2, "big"), bytes(self.pair))

    def issue(
        self, subject: Key, name: str, content: Json, age: int = 0, expires: int = 0
    ) -> str:
        claims = {
            "iat": int(time.time()) - age,
            "exp": expires,
            "iss": self.public,
            "sub": subject.public,
            "name": name,
            "nats": {"type": subject.kind, "version": 2, **content},
        }
        parts = [{"typ": "JWT", "alg": "ed25519-nkey"}, claims]
        text = ".".join(encode_part(json.dumps(part).encode()) for part in parts)
        return f"{text}.{encode_part(self.pair.sign(text.encode()).signature)}"

    def credentials(self, permissions: Json | None = None) -> str:
        """Returns the file of a new user of this account."""
        user = Key("user")
        jwt = self.issue(user, "backup", UNLIMITED | (permissions or {}))
        return credentials_file(jwt, user)


def credentials_file(jwt: str, user: Key) -> str:
    blocks = {"NATS USER JWT": jwt, "USER NKEY SEED": user.seed}
    return "".join(
        f"-----BEGIN {name}-----\n{text}\n------END {name}------\n\n"
        for name, text in blocks.items()
    )


def limits(has_jetstream: bool) -> Json:
    names = ["imports", "exports", "conn", "leaf"]
    if has_jetstream:
        names += ["mem_storage", "disk_storage", "streams", "consumer"]
    return UNLIMITED | dict.fromkeys(names, -1) | {"wildcards": True}
