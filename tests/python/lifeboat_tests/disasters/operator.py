"""Carries out the JSON steps of `triage`. It knows only which servers are lost."""

import asyncio
import shutil
import time

from lifeboat_tests.advice.shell import expect_accepted, pasted
from lifeboat_tests.disasters.draw import Fate
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Result

HEALTHY, INCOMPLETE, UNREACHABLE = 0, 12, 14
RECOVERY_SECONDS = 420
# The plans say two minutes. These streams are tiny.
PATIENCE_SECONDS = 40
ASLEEP = (Fate.STOPPED, Fate.SLOW)
ADVICE = ("inspect", "stop-clients", "fence-node", "sync-disks")


class Operator:
    def __init__(self, site: Site) -> None:
        self.site = site
        backups = " --backups b" if site.disaster.has_backup else " --allow no-backups"
        self.triage = f"lifeboat triage {site.logins()}{backups}"
        self.actions: list[str] = []
        self.triages = 0
        self.last_change = time.monotonic()

    def log(self, text: str) -> None:
        with (self.site.directory / "operator.log").open("a") as log:
            log.write(f"{time.strftime('%X')} {text}\n")

    async def run(self, command: str) -> Result:
        result = await self.site.run(command)
        self.log(f"$ {command}\n{result.stdout}{result.stderr}")
        return result

    async def recover(self) -> None:
        deadline = time.monotonic() + RECOVERY_SECONDS
        while True:
            result = await self.run(f"{self.triage} --json")
            self.triages += 1
            if result.code == HEALTHY:
                return
            assert time.monotonic() < deadline, "the plans do not end"
            if result.code == UNREACHABLE:
                await self.start_servers()
            else:
                assert result.code in (10, 11), result
                await self.follow(result.json["steps"])
            await asyncio.sleep(3)

    async def start_servers(self) -> None:
        """Follows the error: empty servers start only if all disks are lost."""
        survivors = self.site.nodes_with(*ASLEEP, Fate.FULL)
        for node in survivors:
            if self.site.fates[node] == Fate.FULL:
                await self.restart(node)
            else:
                await self.wake(node)
        if not self.site.nodes_with(Fate.WORKING):
            for node in self.site.nodes:
                await self.site.start_working(node)

    async def follow(self, steps: list[Json]) -> None:
        for step in steps:
            if step["action"] == "check-node" and self.declare_lost_servers():
                return
            if step["action"] == "decide":
                if answer := self.choose(step):
                    return await self.follow(answer)
            elif step["action"] == "triage-again" and step["command"]:
                self.triage = step["command"]
            elif step["text"].endswith("create the streams again."):
                await self.create_stream()
            elif step["action"] not in ("triage-again", *ADVICE):
                self.log(f"{step['action']} {step['node'] or ''}")
                self.actions.append(step["action"])
                await self.carry_out(step)
                self.last_change = time.monotonic()

    async def create_stream(self) -> None:
        shop = await self.site.login("shop")
        await shop.create("NEW")
        await shop.publish("NEW", 1)

    def declare_lost_servers(self) -> bool:
        options = [f" --lost {node}" for node in self.site.nodes_with(Fate.LOST)]
        new = "".join(option for option in options if option not in self.triage)
        self.triage += new
        return bool(new)

    def choose(self, step: Json) -> list[Json] | None:
        """Nothing was intended. It accepts a loss only if no step would repair it."""
        answers = {answer["kind"]: list(answer["steps"]) for answer in step["answers"]}
        if any(step["command"] for step in answers.get("repair", [])):
            return answers["repair"]
        has_lasted = time.monotonic() > self.last_change + PATIENCE_SECONDS
        return answers.get("accept", answers.get("lasts") if has_lasted else None)

    async def carry_out(self, step: Json) -> None:
        site, action, node = self.site, step["action"], step["node"]
        # Servers that no other can name are found in the inventory.
        named = [node] if node in site.nodes else site.nodes_with(*ASLEEP)
        if action in ("check-node", "start-node"):
            for name in [] if "Do not start" in step["text"] else named:
                await self.wake(name)
        elif action == "copy-store":
            for name in named:
                command = step["command"].replace("STORE_DIR", name)
                (await self.run(command)).expect(0)
        elif action == "make-room":
            site.fates[node] = Fate.WORKING
        elif action == "restart-node":
            await self.restart(node)
        elif action == "stop-node":
            await asyncio.to_thread(site.processes[node].stop)
        elif action == "replace-node":
            await site.start_working(node)
            await asyncio.sleep(step["wait_seconds"])
        elif action == "add-node":
            await site.add_node(step["cluster"] or site.clusters["n1"])
        elif action == "rebuild-cluster":
            for name in site.nodes:
                shutil.rmtree(site.directory / name, ignore_errors=True)
                await site.start_working(name)
            self.triage = self.triage.partition(" --lost")[0]
        elif step["command"].startswith("nats request"):
            await until(lambda: self.request(step), step.get("repeat_seconds", 60))
        else:
            await until(lambda: self.run_step(step), step.get("repeat_seconds", 0))

    async def wake(self, node: str) -> None:
        fate = self.site.fates[node]
        if fate == Fate.SLOW:
            self.site.processes[node].resume()
            self.site.paused.remove(node)
            self.site.fates[node] = Fate.WORKING
        elif fate == Fate.STOPPED:
            await self.site.start_working(node)

    async def restart(self, node: str) -> None:
        await asyncio.to_thread(self.site.processes[node].stop)
        await self.site.start_working(node)
        await asyncio.sleep(10)

    async def run_step(self, step: Json) -> None:
        result = await self.run(step["command"])
        assert result.code in (0, INCOMPLETE), result

    async def request(self, step: Json) -> None:
        expect_accepted(await self.run(pasted(step["command"])))
