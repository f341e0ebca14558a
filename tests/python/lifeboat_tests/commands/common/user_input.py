"""Wrong or oversized input is refused at once, and reaches no server."""

import asyncio
import json
import os
from pathlib import Path

from lifeboat_tests.advice.fixtures import SHOP, shop_servers, start
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.server import VERSION
from lifeboat_tests.support.servers import Servers

STREAM = json.dumps({"name": "ORDERS", "subjects": ["orders"]})


async def variable_does_not_redirect_a_named_context(path: Path) -> None:
    async with (
        shop_servers(path / "production", VERSION) as production,
        shop_servers(path / "staging", VERSION) as staging,
    ):
        await (await start(production)).create("ORDERS")
        await (await start(staging)).create("TRIALS")
        own, other = production.urls[0], staging.urls[0]

        async def save(variables: str, options: str, code: int, text: str) -> None:
            command = f"env {variables} lifeboat config save saved --json {options}"
            (await production.run(command)).expect(code, text)
            await production.run("rm -rf saved")

        await save(f"NATS_URL={other}", SHOP, 2, "unset NATS_URL")
        await save(f"NATS_URL={own},{other}", SHOP, 2, "unset NATS_URL")
        await save(f"NATS_URL={other} NATS_CONTEXT=shop", "", 2, "unset NATS_URL")
        await save(
            f"NATS_URL={own.replace('127.0.0.1', 'localhost')}", SHOP, 0, "ORDERS"
        )
        await save("NATS_URL=", SHOP, 0, "ORDERS")
        await save(f"NATS_URL={other}", f"{SHOP} --server {other}", 0, "TRIALS")


async def unusable_login_files_are_invalid_arguments(path: Path) -> None:
    async with shop_servers(path, VERSION) as servers:
        await servers.start()
        os.truncate(servers.write("huge", ""), 17 << 20)
        for command in (
            f"backup account b {SHOP} --creds",
            f"backup account b {SHOP} --tlsca",
            "triage --sys-context sys --sys-creds",
        ):
            await servers.expect(2, f"{command} huge", "larger than 16 MiB")
            await servers.expect(2, f"{command} absent", "absent")


async def large_definitions_meet_a_stated_limit(path: Path) -> None:
    async with Servers(path) as servers:
        init = "drill init drills --definitions export.json"
        for numbers, limit in ((9_000_000, "16 MiB"), (7_000_000, "2000000 values")):
            servers.write("export.json", "[" + "1," * numbers + "1]")
            await servers.expect(2, init, limit)


async def wrong_type_in_a_server_configuration_gets_a_remedy(path: Path) -> None:
    async with Servers(path) as servers:
        servers.write("stream.json", STREAM)
        init = "drill init drills --definitions stream.json --server-config nats.conf"
        for setting, remedy in (
            ('max_payload: "256KB"', "write `max_payload: 256KB`, without quotes"),
            ("ping_max: 1.5", "`ping_max`: expected a whole number"),
            (
                'jetstream { domain: a, limits { max_ack_pending: "5" } }',
                "write `max_ack_pending: 5`",
            ),
        ):
            servers.write("nats.conf", setting)
            await servers.expect(2, init, remedy)


async def drill_init_ends_at_sigterm_while_it_is_busy(path: Path) -> None:
    """Reading a pipe without data stands for a long computation."""
    async with Servers(path) as servers:
        os.mkfifo(path / "pipe")
        process = await servers.spawn("lifeboat drill init drills --definitions pipe")
        with await asyncio.to_thread((path / "pipe").open, "w"):
            process.terminate()
            assert await process.wait() == 130
        assert not (path / "drills").exists()


async def drill_check_ends_at_sigterm_while_it_is_busy(path: Path) -> None:
    """The error about the first file shows that the program has begun."""
    async with Servers(path) as servers:
        steps = '[[step]]\nkil = "n1"\n' * 20_000
        servers.write("long.toml", f'name = "long"\nabout = "Long."\n{steps}')
        files = "absent.toml absent.toml" + " long.toml" * 1000
        process = await servers.spawn(f"lifeboat drill check {files}")
        assert process.stderr and b"absent" in await process.stderr.readline()
        process.terminate()
        await process.communicate()
        assert process.returncode == 130


@slow
async def qualification_with_missing_definitions_is_unknown(path: Path) -> None:
    async with Servers(path) as servers:
        page = {"total": 2, "streams": [{"config": json.loads(STREAM)}]}
        servers.write("page.json", json.dumps(page))
        options = "--definitions page.json --compare-for 0s --jobs 4"
        command = f"qualify --from 2.15.1 --to 2.15.1 {options}"
        await servers.expect(11, command, "creates all your streams", "lists 1 of 2")
