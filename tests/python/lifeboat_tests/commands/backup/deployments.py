"""Systems as they are deployed: with leaf nodes, many users, and limits of servers."""

import time
from pathlib import Path

from lifeboat_tests.commands.marks import slow
from lifeboat_tests.server import Server, reserve_port
from lifeboat_tests.support.fixtures import fill, read_all
from lifeboat_tests.support.jwts import UNLIMITED, Json, Key, credentials_file
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Servers


async def start_leaf_with_cache(servers: Servers, port: int) -> None:
    """The leaf node has no JetStream, and shares the system account."""
    leaf, system = Server(servers, servers.directory, "edge"), servers.keys["sys"]
    credentials = servers.directory / "creds/op/sys/backup.creds"
    remote = {"url": f"nats://127.0.0.1:{port}", "account": system.public}
    leaf.configure(
        {
            "server_name": "edge",
            "operator": servers.operator.issue(servers.operator, "op", {}),
            "system_account": system.public,
            "resolver": {"type": "cache", "dir": str(servers.directory / "cache")},
            "resolver_preload": {system.public: servers.jwts["sys"]},
            "leafnodes": {"remotes": [remote | {"credentials": str(credentials)}]},
        }
    )
    leaf.start()
    client = await servers.login("sys")

    async def probe() -> None:
        inbox = client.client.new_inbox()
        responses = await client.client.subscribe(inbox)
        await client.client.publish("$SYS.REQ.CLAIMS.LIST", reply=inbox)
        for _server in ("n1", "edge"):
            await responses.next_msg()

    await until(probe)


@slow
async def cache_resolver_does_not_hide_the_jwts(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        port = reserve_port(servers)
        servers.extra_config = {"leafnodes": {"listen": f"127.0.0.1:{port}"}}
        before = await fill(servers, has_copies=False)
        await start_leaf_with_cache(servers, port)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await (await servers.login("shop")).api("STREAM.DELETE.ORDERS")
        await servers.expect(0, f"restore system b {servers.logins()}")
        assert await read_all(servers) == before


async def memory_resolver_without_the_account_is_named(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        servers.extra_config = {"resolver": "MEMORY"}
        await servers.rebuild()
        await servers.expect(15, f"restore system b {servers.logins()}", "MEMORY")


async def scoped_and_expired_users_do_not_use_up_the_attempts(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        account, scope = servers.keys["shop"], Key("account")
        template = UNLIMITED | {"pub": {"allow": ["ORDERS.>"]}}
        role: Json = {"kind": "user_scope", "key": scope.public, "template": template}
        servers.jwts["shop"] = servers.issue("shop", extra={"signing_keys": [role]})
        await fill(servers, has_copies=False)
        for number in range(8):
            user = Key("user")
            scoped = scope.issue(user, "app", {"issuer_account": account.public})
            servers.write(f"users/app{number}.creds", credentials_file(scoped, user))
            old = account.issue(user, "job", UNLIMITED, 60, int(time.time()) - 30)
            servers.write(f"users/job{number}.creds", credentials_file(old, user))
        logins = "--sys-context sys --creds-dir users"
        await servers.expect(12, f"backup system none {logins}", "users/app0.creds")
        servers.write("users/zoe.creds", account.credentials())
        await servers.expect(0, f"backup system b {logins}")
        assert (path / "b/shop/ORDERS").is_dir()


async def jwt_of_an_operator_with_strict_keys_is_not_pushed(path: Path) -> None:
    async with Servers(path, has_operator=True, accounts=("shop",)) as servers:
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        signer, system = Key("operator"), servers.keys["sys"]
        strict = {"signing_keys": [signer.public], "strict_signing_key_usage": True}
        operator = servers.operator.issue(servers.operator, "op", strict)
        # Users need signing keys too.
        user_signer, user = Key("account"), Key("user")
        signing_keys = {"signing_keys": [user_signer.public]}
        servers.operator = signer
        servers.jwts["sys"] = servers.issue("sys", extra=signing_keys)
        login = UNLIMITED | {"issuer_account": system.public}
        credentials = credentials_file(user_signer.issue(user, "sys", login), user)
        servers.write("creds/op/sys/backup.creds", credentials)
        servers.extra_config = {"operator": operator}
        await servers.rebuild()
        command = f"restore system b --dry-run {servers.logins()}"
        await servers.expect(15, command, "operator")


@slow
async def server_at_its_limit_of_assets_is_no_spare(path: Path) -> None:
    async def finds_no_spare() -> bool:
        audit = await servers.run("lifeboat audit --sys-context sys --json")
        return any(each["kind"] == "no-spare" for each in audit.json["findings"])

    async with Servers(path, nodes=4, accounts=("shop",)) as servers:
        servers.jetstream = {"limits": {"max_ha_assets": 1}}
        await servers.start()
        shop = await servers.login("shop")
        await shop.create("ORDERS", num_replicas=3)
        assert not await finds_no_spare()
        servers.kill()
        # Without the limit, the cluster puts the next stream on the spare too.
        servers.jetstream = {}
        await servers.start()
        await (await servers.login("shop")).create("EVENTS", num_replicas=3)
        servers.stop()
        servers.jetstream = {"limits": {"max_ha_assets": 1}}
        await servers.start()

        async def probe() -> None:
            assert await finds_no_spare()

        await until(probe)


async def restore_in_a_domain_warns_of_sources_in_others(path: Path) -> None:
    async with Servers(path, accounts=("shop",), version="2.15.1") as servers:
        servers.jetstream = {"domain": "edge"}
        await fill(servers, has_copies=False)
        await servers.expect(0, f"backup system b {servers.logins()}")
        await servers.rebuild()
        for options in ("--dry-run", ""):
            command = f"restore system b {options} {servers.logins()}"
            await servers.expect(0, command, "outside of domain edge", "opt_start_seq")
