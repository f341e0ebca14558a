"""Answers the questions of `triage --apply`. It knows only which servers are lost."""

import asyncio
import enum
import random
import re

from lifeboat_tests.disasters.draw import Fate
from lifeboat_tests.disasters.figures import Figures
from lifeboat_tests.disasters.ledger import MIRROR
from lifeboat_tests.disasters.operator import (
    HEALTHY,
    INCOMPLETE,
    RECOVERY_SECONDS,
    Operator,
)
from lifeboat_tests.disasters.site import Site
from lifeboat_tests.disasters.transcript import Transcript
from lifeboat_tests.disasters.witness import Witness
from lifeboat_tests.support.terminal import Terminal, terminal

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
PLAN = "Carry out this plan?"
UNDECIDED = 11
# How long after its question a plan may begin its first restore.
RESTORE_SECONDS = 30


class Kill(enum.Enum):
    """When the command is killed, with words of the question that precedes the kill."""

    IN_RESTORE = PLAN
    AFTER_FIRST_ANSWER = ""


class Attendant(Operator):
    def __init__(self, site: Site, kill: Kill | None = None) -> None:
        super().__init__(site)
        self.kill, self.was_killed = kill, False
        # The commands that were typed into a shell.
        self.commands = 0
        self.transcript, self.witness = Transcript(), Witness(site)
        # The figures of the ledger for the rows of the tally.
        self.figures: list[Figures] = []
        # The servers that the running command knows to be lost.
        self.declared: set[str] = set()

    @property
    def output(self) -> str:
        return self.transcript.text

    @property
    def summary(self) -> str:
        return self.output.rsplit("\n\n", 1)[-1]

    async def recover(self) -> None:
        self.commands += 1
        await asyncio.wait_for(self.attend_until_healthy(), 2 * RECOVERY_SECONDS)

    async def attend_until_healthy(self) -> None:
        while True:
            self.triages += 1
            self.declared.clear()
            with terminal(self.site, f"{self.triage} --apply") as session:
                try:
                    was_killed = await self.attend(session)
                finally:
                    self.log(session.output)
                if was_killed:
                    continue
                code = await session.exit_code()
            if code == HEALTHY or (code == INCOMPLETE and "Lost" in self.summary):
                return
            assert code == UNDECIDED and await self.settle(), session.output[-2000:]

    async def settle(self) -> bool:
        """Follows the last reports. Returns whether they had advice."""
        reports = self.output.rsplit("\nservers: ", 1)[-1]
        if re.search(
            rf"^unknown +shop/{MIRROR}: .*create it again", reports, re.MULTILINE
        ):
            await self.replace_mirror()
            return True
        lines = re.findall(r"^unknown +(.*?): .*--accept", reports, re.MULTILINE)
        options = [f" --accept {name}" for line in lines for name in line.split(", ")]
        new = "".join(option for option in options if option not in self.triage)
        self.triage += new
        return bool(new)

    async def attend(self, session: Terminal) -> bool:
        """Returns whether it has killed the command."""
        while question := await self.transcript.next_question(session):
            session.answer(await self.reply(question))
            if self.kill and not self.was_killed and self.kill.value in question:
                self.was_killed = True
                in_restore = self.kill is Kill.IN_RESTORE
                seconds = RESTORE_SECONDS if in_restore else random.uniform(0.5, 4)
                await self.witness.wait_for_restore(seconds)
                session.kill()
                self.log("killed")
                return True
        return False

    async def reply(self, question: str) -> str:
        last_line = question.splitlines()[-1]
        if PLAN in last_line:
            await self.witness.look()
        if "Carry out" in last_line:
            return "y"
        if "Choose a number" in last_line:
            return "1"
        if "`lost`" in last_line and (lost := self.undeclared(question)):
            self.declared.update(lost)
            return f"lost {' '.join(lost)}"
        await self.act(question)
        return "y"

    def undeclared(self, question: str) -> list[str]:
        """Returns the lost servers, unless the step is about another one.

        A server without a name is one of the others, once the lost ones are declared.
        """
        lost = self.site.nodes_with(Fate.LOST)
        named = [node for node in self.site.nodes if f" {node} " in f" {question}"]
        if named:
            return [node for node in lost if node in named]
        return [node for node in lost if node not in self.declared]

    def report_about_mirror(self) -> str:
        reports = re.findall(rf"^unknown +shop/{MIRROR}: .*", self.output, re.MULTILINE)
        return str(reports[-1]) if reports else ""

    async def replace_mirror(self) -> None:
        """Backs the mirror up, deletes it, and creates it again with its consumers."""
        self.actions.append("replace-mirror")
        self.commands += 1
        backup = f"lifeboat backup stream {MIRROR} by-hand-{self.commands}"
        # A mirror that its server has set back has no intact snapshot.
        if "keep a copy of its disk" not in self.report_about_mirror():
            result = await self.run(f"{backup} --context shop")
            assert result.code in (HEALTHY, INCOMPLETE), result
        shop = await self.site.login("shop")
        config = (await shop.api(f"STREAM.INFO.{MIRROR}"))["config"]
        consumers = (await shop.api(f"CONSUMER.NAMES.{MIRROR}"))["consumers"]
        await shop.api(f"STREAM.DELETE.{MIRROR}")
        await shop.api(f"STREAM.CREATE.{MIRROR}", config)
        for name in consumers:
            await shop.add_consumer(MIRROR, name)

    async def act(self, question: str) -> None:
        if "Read the logs of the servers. If their disks are full" in question:
            self.actions.append("start-servers")
            return await self.start_servers()
        if "Stop the publishers" in question:
            return await self.site.publishers.stop_for_memory()
        if "create the streams again" in question:
            return await self.create_stream()
        for pattern, action in MANUAL_STEPS.items():
            if found := re.search(pattern, question):
                fields = dict.fromkeys(["node", "cluster"]) | found.groupdict()
                self.actions.append(action)
                self.commands += action == "copy-store"
                step = {"action": action, "text": question, "wait_seconds": 0}
                return await self.carry_out(step | fields)
