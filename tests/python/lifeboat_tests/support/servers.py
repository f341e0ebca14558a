"""Real servers on loopback with several accounts, in a file or of an operator."""

import asyncio
import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import nats

from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.server import VERSION, Server, reserve_port
from lifeboat_tests.support.jwts import Json, Key, limits
from lifeboat_tests.support.plain import Plain, until

ACCOUNTS = ("shop", "billing", "stats")
# The first account of each pair can copy the streams of the second.
LINKS = (("billing", "shop"), ("shop", "billing"), ("stats", "billing"))


def upstream(importer: str, exporter: str, stream: str) -> Json:
    external = {"api": f"from.{exporter}.API", "deliver": f"to.{importer}.{exporter}"}
    return {"name": stream, "external": external}


def sharing(importer: str, exporter: str) -> list[tuple[str, str, str]]:
    """Returns the kind, the exported subject and the local one of each import."""
    deliveries = f"to.{importer}.{exporter}.>"
    # Flow control would form a cycle, and these streams are too small to need it.
    return [
        ("service", "$JS.API.CONSUMER.>", f"from.{exporter}.API.CONSUMER.>"),
        ("stream", deliveries, deliveries),
    ]


@dataclass
class Result:
    code: int
    stdout: str
    stderr: str

    @property
    def json(self) -> Json:
        return dict(json.loads(self.stdout))

    def expect(self, code: int, *texts: str) -> Result:
        output = self.stdout + self.stderr
        assert self.code == code, f"exit code {self.code}, not {code}:\n{output}"
        assert all(text in output for text in texts), f"{texts} not in:\n{output}"
        return self


class Servers(contextlib.AsyncExitStack):
    def __init__(
        self,
        directory: Path,
        nodes: int = 1,
        has_operator: bool = False,
        accounts: Sequence[str] = ACCOUNTS,
        version: str = VERSION,
    ) -> None:
        super().__init__()
        directory.mkdir(exist_ok=True)
        self.directory, self.has_operator = directory, has_operator
        self.accounts, self.operator = accounts, Key("operator")
        self.links = [link for link in LINKS if set(link) <= set(accounts)]
        self.keys = {name: Key("account") for name in ("sys", *accounts)}
        self.jwts = {name: self.issue(name, age=60) for name in self.keys}
        self.nodes = [f"n{number + 1}" for number in range(nodes)]
        self.processes = {n: Server(self, directory, n, version) for n in self.nodes}
        self.routes = {node: reserve_port(self) for node in self.nodes}
        self.jetstream: Json = {}
        self.extra_config: Json = {}
        self.has_full_resolver = True
        self.clusters = dict.fromkeys(self.nodes, "c")
        self.gateways = {node: reserve_port(self) for node in self.nodes}
        self.urls = [server.url for server in self.processes.values()]
        for name, key in self.keys.items():
            login = {"user": name, "password": f"secret-{name}"}
            if has_operator:
                path = self.write(f"creds/op/{name}/backup.creds", key.credentials())
                login = {"creds": str(path)}
            context = json.dumps({"url": ",".join(self.urls), **login})
            self.write(f"nats/context/{name}.json", context)

    def write(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def exports(self, name: str) -> list[tuple[str, str]]:
        links = (link for link in self.links if link[1] == name)
        return sorted({one[:2] for link in links for one in sharing(*link)})

    def imports(self, name: str) -> list[tuple[str, str, str, str]]:
        links = (link for link in self.links if link[0] == name)
        return [(link[1], *one) for link in links for one in sharing(*link)]

    def issue(self, name: str, age: int = 0, extra: Json | None = None) -> str:
        exports = [{"type": kind, "subject": s} for kind, s in self.exports(name)]
        imports = [
            {"type": k, "account": self.keys[a].public, "subject": s}
            | {"local_subject": local}
            for a, k, s, local in self.imports(name)
        ]
        content: Json = {"exports": exports, "imports": imports}
        content |= {"limits": limits(name != "sys")} | (extra or {})
        return self.operator.issue(self.keys[name], name, content, age)

    def account_config(self, name: str) -> Json:
        return {
            "jetstream": name != "sys",
            "users": [{"user": name, "password": f"secret-{name}"}],
            "exports": [{kind: subject} for kind, subject in self.exports(name)],
            "imports": [
                {kind: {"account": account, "subject": subject}, "to": local}
                for account, kind, subject, local in self.imports(name)
            ],
        }

    def gateway_config(self, node: str) -> Json:
        urls: dict[str, list[str]] = {}
        for one, cluster in self.clusters.items():
            urls.setdefault(cluster, []).append(
                f"nats://127.0.0.1:{self.gateways[one]}"
            )
        return {
            "name": self.clusters[node],
            "listen": f"127.0.0.1:{self.gateways[node]}",
            "gateways": [{"name": name, "urls": own} for name, own in urls.items()],
        }

    def start_node(self, node: str) -> None:
        server, disk = self.processes[node], self.directory / node
        config: Json = {
            "server_name": node,
            "server_tags": [node],
            "jetstream": {"store_dir": str(disk), **self.jetstream},
            "authorization": {"timeout": 60},
        }
        if len(self.nodes) > 1:
            name, listen = self.clusters[node], f"127.0.0.1:{self.routes[node]}"
            peers = [one for one in self.nodes if self.clusters[one] == name]
            routes = [f"nats://127.0.0.1:{self.routes[one]}" for one in peers]
            config["cluster"] = {"name": name, "listen": listen, "routes": routes}
        if len(set(self.clusters.values())) > 1:
            config["gateway"] = self.gateway_config(node)
        if self.has_operator:
            config["operator"] = self.operator.issue(self.operator, "op", {})
            config["system_account"] = self.keys["sys"].public
            config["resolver"] = {"type": "full", "dir": str(disk / "jwt")}
            config["resolver_preload"] = {self.keys["sys"].public: self.jwts["sys"]}
            if not self.has_full_resolver:
                preload = {key.public: self.jwts[n] for n, key in self.keys.items()}
                config |= {"resolver": "MEMORY", "resolver_preload": preload}
        else:
            config["system_account"] = "sys"
            config["accounts"] = {name: self.account_config(name) for name in self.keys}
        server.configure(config | self.extra_config)
        server.start()

    async def start(self, pushes: bool = True) -> None:
        """Starts all nodes, and waits until each is a member of the meta group."""
        for node in self.nodes:
            self.start_node(node)
        for server in self.processes.values():
            await asyncio.to_thread(server.wait_until_ready)
        system = await self.login("sys")

        async def probe() -> None:
            # Without a leader, the second request would wait for its timeout.
            anyone = (await system.request("$SYS.REQ.SERVER.PING.JSZ"))["data"]
            assert len(self.nodes) == 1 or anyone.get("meta_cluster", {}).get("leader")
            body = {"leader_only": True}
            response = await system.request("$SYS.REQ.SERVER.PING.JSZ", body)
            peers = response["data"].get("meta_cluster", {}).get("replicas", [])
            assert sum(peer["current"] for peer in peers) == len(self.nodes) - 1

        await until(probe)
        for jwt in self.jwts.values() if pushes and self.has_operator else []:
            await system.client.request("$SYS.REQ.CLAIMS.UPDATE", jwt.encode(), 10)
        if pushes and self.has_operator and len(self.nodes) > 1:
            await self.load_accounts(system)

    async def load_accounts(self, system: Plain) -> None:
        """A server can lose a stream that it creates while it loads the account."""
        for node in self.nodes:
            for name in self.accounts:
                body = {"server_name": node, "acc": self.keys[name].public}
                await until(partial(system.request, "$SYS.REQ.SERVER.PING.CONNZ", body))

    async def announce(self, node: str) -> None:
        """Waits until a node has sent its statistics to the others.

        Without them, a new meta leader places no stream on that node while it is down.
        """
        system = (await self.login("sys")).client
        reports = await system.subscribe("$SYS.SERVER.*.STATSZ")

        async def probe() -> None:
            # Without a reply subject, the servers broadcast their responses.
            await system.publish("$SYS.REQ.SERVER.PING")
            report = json.loads((await reports.next_msg(2)).data)
            assert report["server"]["name"] == node

        await until(probe)

    def kill(self, *nodes: str, wipe: str | None = None) -> None:
        """`wipe` is the part of the disk that is lost: ".", "jwt" or "jetstream"."""
        for node in nodes or self.nodes:
            self.processes[node].kill()
            if wipe:
                shutil.rmtree(self.directory / node / wipe)

    def stop(self) -> None:
        for server in self.processes.values():
            server.stop()

    async def rebuild(self, wipe: str = ".") -> None:
        self.kill(wipe=wipe)
        await self.start(pushes=False)

    async def login(self, name: str) -> Plain:
        async def ignore(_error: Exception) -> None:
            pass

        options: Json = {"user": name, "password": f"secret-{name}"}
        if self.has_operator:
            path = self.directory / f"creds/op/{name}/backup.creds"
            options = {"user_credentials": str(path)}
        options |= {"allow_reconnect": False, "error_cb": ignore}
        options |= {"reconnect_time_wait": 0.1}
        client = await until(lambda: nats.connect(self.urls, **options))
        self.push_async_callback(client.close)
        return Plain(name, client)

    def logins(self, *names: str) -> str:
        contexts = (f"--context {name}" for name in names or self.accounts)
        return " ".join(["--sys-context sys", *contexts])

    def environment(self) -> dict[str, str]:
        environment = {k: v for k, v in os.environ.items() if not k.startswith("NATS_")}
        environment["XDG_CONFIG_HOME"] = str(self.directory)
        environment["PATH"] = f"{Path(find_lifeboat()).parent}:{environment['PATH']}"
        return environment

    async def spawn(self, command: str) -> asyncio.subprocess.Process:
        process = await asyncio.create_subprocess_shell(
            f"exec {command}",
            cwd=self.directory,
            env=self.environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.callback(lambda: process.kill() if process.returncode is None else None)
        return process

    async def expect(self, code: int, arguments: str, *texts: str) -> Result:
        return (await self.run(f"lifeboat {arguments}")).expect(code, *texts)

    async def run(self, command: str) -> Result:
        process = await self.spawn(command)
        stdout, stderr = await asyncio.wait_for(process.communicate(), 600)
        assert b"secret-" not in stdout + stderr, "the output has a password"
        return Result(await process.wait(), stdout.decode(), stderr.decode())
