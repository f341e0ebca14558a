"""Servers on which the user `ops` of the only account has limited permissions."""

import json
import signal
from pathlib import Path

from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.limited import ACCOUNT
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers

RELOADED = "Reloaded server configuration"
EMPTY_BLOCK = '"permissions": {}'


class RestrictedServers(Servers):
    def __init__(self, directory: Path, nodes: int = 1) -> None:
        super().__init__(directory, nodes, accounts=(ACCOUNT,))
        self.block = EMPTY_BLOCK
        self.mappings: Json = {}
        context = {"url": self.urls[0], "user": "ops", "password": "secret-ops"}
        self.write("nats/context/ops.json", json.dumps(context))

    def account_config(self, name: str) -> Json:
        config = super().account_config(name)
        if name == ACCOUNT:
            user = {"user": "ops", "password": "secret-ops", "permissions": {}}
            config["users"].append(user)
            config["mappings"] = self.mappings
        return config

    async def permit(self, permissions: Json) -> None:
        await self.paste(f'"permissions": {json.dumps(permissions)}')

    async def paste(self, block: str) -> None:
        """Replaces the user's permissions on the server of its context."""

        async def probe() -> None:
            assert server.log.read_text().count(RELOADED) > reloads

        server = self.processes["n1"]
        reloads = server.log.read_text().count(RELOADED)
        server.config.write_text(server.config.read_text().replace(self.block, block))
        self.block = block
        server.send_signal(signal.SIGHUP)
        await until(probe)
