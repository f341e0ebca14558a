"""Answers the questions of `triage --apply`. It knows only which servers are lost."""

from __future__ import annotations

import asyncio
import enum
import random
import re

from lifeboat_tests.disasters.draw import Fate
from lifeboat_tests.disasters.operator import RECOVERY_SECONDS, Operator
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.systems.terminal import Terminal, terminal

# The words of each step that needs a person, with its action.
MANUAL_STEPS = {
    r"Find out (?:why|whether) (?P<node>.+?) (?:does not|has its)": "check-node",
    r"(?P<node>\S+) runs, but": "check-node",
    r"Start (?P<node>.+?), or repair its network": "start-node",
    r"On (?P<node>.+?), copy its data.*\n +(?P<command>cp .*)": "copy-store",
    r"Make room: .*?(?P<node>n\d)": "make-room",
    r"(?P<node>\S+) has turned JetStream off": "make-room",
    r"Restart (?P<node>\S+), and wait": "restart-node",
    r"Stop (?P<node>\S+), and keep it": "stop-node",
    r"Start an empty server with .* of (?P<node>\S+), and": "replace-node",
    r"Start one more .*?(?:cluster (?P<cluster>\w+).*)?, with an empty": "add-node",
    r"Start the cluster again": "rebuild-cluster",
}
# The questions whose first answer gets something back.
REPAIRS = ("missing from", "earlier messages", "only the backup has", "positions")


class Kill(enum.Enum):
    """When the command is killed, with words of the question that precedes the kill."""

    IN_RESTORE = "DESTRUCTIVE: Restore"
    AFTER_FIRST_ANSWER = ""


class Attendant(Operator):
    def __init__(self, site: Site, kill: Kill | None = None) -> None:
        super().__init__(site)
        self.kill, self.was_killed = kill, False
        # The commands that were typed into a shell.
        self.commands = 0
        self.output = ""

    @property
    def summary(self) -> str:
        return self.output.rsplit("\n\n", 1)[-1]

    async def recover(self) -> None:
        self.commands += 1
        await asyncio.wait_for(self.attend_until_healthy(), 2 * RECOVERY_SECONDS)

    async def attend_until_healthy(self) -> None:
        while True:
            self.triages += 1
            with terminal(self.site, f"{self.triage} --apply") as session:
                try:
                    was_killed = await self.attend(session)
                finally:
                    self.log(session.output)
                    self.output += session.output
                if not was_killed:
                    assert await session.exit_code() == 0, session.output[-2000:]
                    return

    async def attend(self, session: Terminal) -> bool:
        """Returns whether it has killed the command."""
        while question := await session.next_question():
            session.answer(await self.reply(question))
            if self.kill and not self.was_killed and self.kill.value in question:
                self.was_killed = True
                await asyncio.sleep(random.uniform(0.5, 4))
                session.kill()
                self.log("killed")
                return True
        return False

    async def reply(self, question: str) -> str:
        last_line = question.splitlines()[-1]
        if "destructive step?" in last_line:
            return "y"
        if "Choose a number" in last_line:
            is_repair = any(words in question for words in REPAIRS)
            if is_repair or "If nothing has changed" in question:
                return "1"
            return "2" if "2: To leave it" in question else "w"
        if "`lost`" in last_line and (lost := self.undeclared(question)):
            return f"lost {' '.join(lost)}"
        await self.act(question)
        return "y"

    def undeclared(self, question: str) -> list[str]:
        """Returns the lost servers, unless the step is about another one."""
        lost = self.site.nodes_with(Fate.LOST)
        named = [node for node in self.site.nodes if f" {node} " in f" {question}"]
        return [node for node in lost if node in named or not named]

    async def act(self, question: str) -> None:
        if "Read the logs of the servers. If their disks are full" in question:
            self.actions.append("start-servers")
            return await self.start_servers()
        if "Stop the publishers" in question:
            return await self.site.stop_publishers_of_memory()
        if "create the streams again" in question:
            return await self.create_stream()
        for pattern, action in MANUAL_STEPS.items():
            if found := re.search(pattern, question):
                fields = dict.fromkeys(["node", "cluster"]) | found.groupdict()
                self.actions.append(action)
                self.commands += action == "copy-store"
                step = {"action": action, "text": question, "wait_seconds": 0}
                return await self.carry_out(step | fields)
