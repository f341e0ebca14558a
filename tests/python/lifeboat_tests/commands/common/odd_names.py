"""Streams and consumers whose names have invisible characters."""

from pathlib import Path

from lifeboat_tests.commands.triage.accidents import LOGINS
from lifeboat_tests.support.servers import Servers

NAMES = ["NO\u00a0BREAK", "\u00a0FIRST", "RED\u001b[31m", "CSI\u009b", "DEL\u007f"]


async def names_with_invisible_characters_are_saved_and_judged(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as servers:
        await servers.start()
        shop, payloads = await servers.login("shop"), {}
        for number, name in enumerate(NAMES):
            await shop.create(name, subjects=[f"s{number}.>"])
            await shop.add_consumer(name, name)
            payloads[name] = [f"{number}-{index}" for index in range(5)]
            for payload in payloads[name]:
                # The acknowledgement has the name with the escapes of Go, so it is no JSON.
                await shop.client.request(f"s{number}.x", payload.encode(), 30)
        await shop.create("ALL", sources=[{"name": name} for name in NAMES])
        copied = [payload for name in NAMES for payload in payloads[name]]
        await shop.wait_for("ALL", copied)
        results = [
            await servers.expect(0, f"backup system b/1 {LOGINS}"),
            await servers.expect(0, "backup account --repo repo --context shop"),
            await servers.expect(0, "verify b/1"),
            await servers.expect(0, f"triage {LOGINS} --backups b"),
        ]

        for name in NAMES:
            await shop.api(f"STREAM.PURGE.{name}")
        results.append(await servers.expect(10, f"triage {LOGINS} --backups b"))
        results[-1].expect(10, "the messages are gone from 5 streams")

        await shop.api("STREAM.DELETE.ALL")
        for name in NAMES:
            republish = f"republish '{name}' --repo repo --context shop"
            results.append(await servers.expect(0, republish))
            assert await shop.read(name) == payloads[name], name

        for name in NAMES:
            await shop.api(f"STREAM.DELETE.{name}")
        restore = "restore account --repo repo --context shop"
        results.append(await servers.expect(0, restore))
        for name in NAMES:
            assert await shop.read(name) == payloads[name], name
            assert await shop.api(f"CONSUMER.INFO.{name}.{name}"), name
        assert sorted(await shop.read("ALL")) == sorted(copied)
        output = "".join(result.stdout + result.stderr for result in results)
        assert not set(output) & set("\u001b\u009b\u007f"), output
