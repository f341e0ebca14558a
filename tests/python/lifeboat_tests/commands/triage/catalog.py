"""Carries out the plans of `triage` after disasters of the catalog, in labs.

A lab runs the faults of a drill, without its recovery. This script then does what the
JSON says, and nothing else. The checkers of the drill judge every acknowledged message.

`python -m lifeboat_tests.commands.triage.catalog [NAME ...]` runs the named disasters, or all.
"""

import asyncio
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from nats.errors import Error

from lifeboat_tests.advice.shell import expect_accepted, pasted
from lifeboat_tests.commands.marks import slow
from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.support.fixtures import repair_steps
from lifeboat_tests.support.jwts import Json
from lifeboat_tests.support.plain import until
from lifeboat_tests.support.servers import Result


class Disaster(NamedTuple):
    # The number of steps that are taken from the drill.
    steps: int
    # The plan must have one of these actions. Without any, it must delete nothing.
    actions: str = ""
    lost: str = "nothing"
    # A further step of the disaster, and the step that brings a silent node back.
    then: str = ""
    returns: str = ""
    # Without a workload, a single replica has every acknowledged message.
    is_idle: bool = False


# Before 2.15, the plan can reuse the name of a lost server instead.
REMOVAL = "remove-node replace-node"
NEW_SERVER = "add-node replace-node"
QUORUM = "rescue-meta-group replace-node"
DISASTERS = {
    "r3-follower-replaced": Disaster(2, REMOVAL),
    "r3-leader-replaced": Disaster(2, REMOVAL),
    "r3-no-spare": Disaster(3, NEW_SERVER),
    "r3-meta-leader-replaced": Disaster(2, NEW_SERVER),
    "r2-replaced": Disaster(3, "copy-store"),
    "r5-two-replaced": Disaster(3, NEW_SERVER),
    "r3-meta-quorum-lost": Disaster(3, QUORUM, is_idle=True),
    "r3-meta-majority-lost": Disaster(5, QUORUM, is_idle=True),
    "r1-restored-from-backup": Disaster(5, "restore", "after-backup"),
    "r1-wiped-returns": Disaster(5, "restore", "after-backup"),
    "two-streams-node-lost": Disaster(6, "restore", "after-backup"),
    "kv-restored-from-backup": Disaster(5, "restore", "after-backup"),
    "mirror-made-anew-after-restore": Disaster(7, "restore", "after-backup"),
    "r3-in-memory-all-restarted": Disaster(4, "restore", "after-backup"),
    "r3-cluster-lost-restored": Disaster(4, "restore", "after-backup", "start-all"),
    "r3-first-block-removed-leader": Disaster(4, "salvage", is_idle=True),
    "r1-configuration-damaged": Disaster(6, "salvage", is_idle=True),
    "r1-messages-removed": Disaster(4, "restore", "after-backup"),
    "r3-disk-full-restarted": Disaster(3, "restart-node"),
    "r3-wiped-returns": Disaster(4),
    "r3-follower-paused": Disaster(3, returns="resume NODE"),
    "r3-leader-paused": Disaster(2, returns="resume NODE"),
    "r3-leader-cut-off": Disaster(3, returns="heal"),
    "r3-meta-leader-cut-off": Disaster(2, returns="heal"),
    "r1-killed-restarted": Disaster(3, returns="start NODE"),
}
LOGINS = "--sys-context lifeboat-lab-system --context lifeboat-lab"
ADVICE = ("decide", "fence-node", "make-room", "sync-disks", "triage-again")
PREPARATIONS = ("publish", "run")


class Lab:
    def __init__(self, directory: Path, disaster: Disaster) -> None:
        self.directory, self.disaster = directory, disaster
        self.environment = {k: v for k, v in os.environ.items() if "NATS_" not in k}
        self.environment["PATH"] = (
            f"{Path(find_lifeboat()).parent}:{os.environ['PATH']}"
        )
        self.environment["XDG_RUNTIME_DIR"] = str(directory)
        self.lost: set[str] = set()
        self.done: list[Json] = []
        self.slowest, self.is_stopped, self.backup = 0.0, False, "system"

    def shell(self, command: str) -> Result:
        with (self.directory / "commands.log").open("a") as log:
            ran = subprocess.run(
                ["sh", "-c", command],
                cwd=self.directory,
                env=self.environment,
                capture_output=True,
                text=True,
                timeout=300,
                check=False,
            )
            log.write(f"$ {command}\n{ran.stdout}{ran.stderr}")
        return Result(ran.returncode, ran.stdout, ran.stderr)

    def lab(self, words: str) -> Result:
        return self.shell(f"lifeboat lab {words}").expect(0)

    def record(self, label: str, command: str) -> None:
        """Runs a backup or a restore as a step, which the checkers have to know."""
        kept = (f"{k}={self.environment[k]}" for k in ("PATH", "XDG_CONFIG_HOME"))
        words = shlex.join(["env", "-i", *kept, "sh", "-c", command])
        self.lab(f"exec {label} --within 200s -- {words}")

    def cause_disaster(self, name: str) -> None:
        text = self.shell(f"lifeboat drill show {name}").expect(0).stdout
        head, *steps = text.split("\n[expect")[0].split("[[step]]\n")
        steps = [s for s in steps[: self.disaster.steps] if not s.startswith("backup")]
        # A salvage counts as a backup from after the last message.
        lost = "after-backup" if self.needs_salvage() else self.disaster.lost
        scenario = "[[step]]\n".join([f"confine = false\n{head}", *steps])
        scenario += f'\n[expect]\nlost = "{lost}"\nmax_destroyed = "any"\n'
        (self.directory / "drill.toml").write_text(scenario)
        status = self.lab("up --scenario drill.toml --json").json
        self.environment["XDG_CONFIG_HOME"] = status["nats_config_home"]
        faults = [not step.startswith(PREPARATIONS) for step in steps]
        for index in range(len(steps)):
            if index == faults.index(True):
                self.record("--backup system", f"lifeboat backup system b {LOGINS}")
                self.lab("run 1s")
                if self.disaster.is_idle:
                    self.stop_clients()
                    self.lab("run 3s")
            self.lab("next")
        if self.disaster.then:
            self.lab(self.disaster.then)

    def needs_salvage(self) -> bool:
        return "salvage" in self.disaster.actions

    def stop_clients(self) -> None:
        if not self.is_stopped:
            self.lab("stop-workload")
        self.is_stopped = True

    async def request(self, command: str) -> None:
        async def probe() -> None:
            expect_accepted(self.shell(pasted(command)))

        await until(probe)

    async def carry_out(self, step: Json) -> None:
        action, node, command = step["action"], step["node"], step["command"]
        if action == "check-node" and self.disaster.returns:
            self.shell(f"lifeboat lab {self.disaster.returns.replace('NODE', node)}")
        elif action == "check-node":
            nodes = self.lab("status --json").json["seen"]["nodes"]
            self.lost |= {n["node"] for n in nodes if n["state"] != "running"} & {node}
        elif action == "stop-clients":
            self.stop_clients()
        elif action == "restart-node":
            for words in ("free-disk", "stop", "start"):
                self.lab(f"{words} {node}")
        elif action == "add-node":
            self.lab("add-node")
        elif action == "replace-node":
            for words in (f"wipe {node}", f"start {node}", "run 15s"):
                self.lab(words)
            self.lost.discard(node)
        elif action in ("remove-node", "rescue-meta-group"):
            await self.request(command)
        elif action == "copy-store":
            self.shell(command).expect(0)
        elif action == "salvage":
            self.backup = f"salvage{len(self.done)}"
            self.record(f"--backup {self.backup}", command)
        elif action == "restore":
            if "--apply" in command:
                command += " --allow gone-for-good"
            repeated = f"for n in 1 2 3 4; do {command} && exit; sleep 3; done; exit 1"
            self.record(f"--restores {self.backup}", repeated)
        else:
            assert action in ADVICE, step
        self.done.append(step)

    async def follow_plans(self) -> None:
        deadline = time.monotonic() + 180
        while True:
            lost, began = "".join(f" --lost {n}" for n in self.lost), time.monotonic()
            ran = self.shell(f"lifeboat triage {LOGINS} --backups b --json{lost}")
            self.slowest = max(self.slowest, time.monotonic() - began)
            if ran.code == 0:
                return
            assert ran.code in (10, 11) and time.monotonic() < deadline, ran
            steps = repair_steps(ran.json["steps"])
            # A repair gives new sequences to what a wiped stream has taken, and the
            # checkers of a drill accept only the acknowledged ones.
            if any(step["action"] == "restore" for step in steps):
                self.stop_clients()
            for step in steps:
                await self.carry_out(step)


async def drill(directory: Path, name: str) -> str:
    disaster = DISASTERS[name]
    lab = Lab(directory, disaster)
    try:
        lab.cause_disaster(name)
        await lab.follow_plans()
        actions = [step["action"] for step in lab.done]
        if disaster.actions:
            assert set(actions) & set(disaster.actions.split()), actions
        else:
            assert not any(step["destructive"] for step in lab.done), actions
            assert "check-node" in actions or not disaster.returns, actions
        if lab.is_stopped:
            lab.lab("start-workload")
        lab.lab("run 2s")
        lab.lab("down")
    finally:
        lab.shell("lifeboat lab down --discard")
    steps = " ".join(action for action in actions if action != "triage-again")
    return f"{steps}; slowest triage {lab.slowest:.1f} s"


@slow
async def plan_for_a_lost_node_passes_its_drill(path: Path) -> None:
    await drill(path, "two-streams-node-lost")


def main() -> int:
    failures = 0
    for name in sys.argv[1:] or DISASTERS:
        directory = Path(tempfile.mkdtemp(prefix="triage-"))
        try:
            print(f"pass {name}: {asyncio.run(drill(directory, name))}", flush=True)
            shutil.rmtree(directory)
        except (AssertionError, Error, subprocess.TimeoutExpired) as error:
            print(f"FAIL {name}: see {directory}: {error}", flush=True)
            failures += 1
    return min(failures, 1)


if __name__ == "__main__":
    sys.exit(main())
