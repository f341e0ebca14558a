"""A scenario that omits a field gets its safe value, and a drill saves no secret."""

import json
import os
import socket
import subprocess
import sys
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lifeboat_tests.commands.marks import linux_only, slow
from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.server import VERSION, find_server, reserve_port

PASSED, USAGE, FAILED, INCONCLUSIVE = 0, 2, 10, 11
ORDERS = 'stream = [{ name = "ORDERS", subjects = ["orders.>"] }]'
ONE_NODE = f"cluster.nodes = 1\n{ORDERS}"
PUBLISH = 'publish = { stream = "ORDERS", messages = 100 }'
LOSE_DISK = ['kill = { node = "n1", wipe = true }', 'start = "n1"']
BACK_UP = "lifeboat backup account $LIFEBOAT_WORK/b"
RESTORE = "lifeboat restore account $LIFEBOAT_WORK/b --if-exists replace"
NOTHING, AFTER_BACKUP = 'lost = "nothing"', 'lost = "after-backup"'
WORKER = """
import asyncio, os, sys, nats

async def main():
    js = (await nats.connect(os.environ["NATS_URL"])).jetstream()
    await js.add_stream(name="SHOP", subjects=["shop.>"])
    orders = await js.pull_subscribe("shop.new", "billing")
    while True:
        try:
            for order in await orders.fetch(1, 1):
                if "forward" in sys.argv:
                    await js.publish("shop.billed", order.data)
                await order.ack()
        except TimeoutError:
            pass

asyncio.run(main())
"""


def script(command: str, fields: str = "") -> str:
    return f"exec = {{ command = {json.dumps(command)}{fields and ', '}{fields} }}"


@dataclass
class Workplace:
    """The directory of a user, who runs the program there."""

    path: Path
    version: str = VERSION
    variables: dict[str, str] = field(default_factory=dict)
    descriptors: tuple[int, ...] = ()

    def call(self, code: int, *arguments: str) -> str:
        result = subprocess.run(
            [find_lifeboat(), *arguments],
            cwd=self.path,
            env=os.environ | {"LC_ALL": "C"} | self.variables,
            pass_fds=self.descriptors,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == code, result
        return result.stderr if code == USAGE else result.stdout

    def start(self, code: int, *arguments: str) -> str:
        server = ("--server-binary", find_server(self.version))
        return self.call(code, "drill", *arguments, *server, "--no-progress")

    def write(self, setup: str, steps: list[str], expect: str = NOTHING) -> None:
        tables = "".join(f"[[step]]\n{step}\n" for step in steps)
        head = 'name = "ours"\nabout = "A drill."\nworkload.rate = 0'
        text = f"{head}\n{setup}\n{tables}[expect]\n{expect}\n"
        (self.path / "ours.toml").write_text(text)

    def run(self, code: int, *options: str, file: str = "ours.toml") -> Any:
        output = self.start(code, "run", file, "--json", *options)
        return json.loads(output)["runs"][0]

    def drill(
        self, code: int, setup: str, steps: list[str], expect: str = NOTHING
    ) -> str:
        """Returns the findings."""
        self.write(setup, steps, expect)
        return describe(self.run(code))

    def service(self, code: int, command: str, *options: str) -> str:
        (self.path / "worker.py").write_text(WORKER)
        orders = ("--send", "shop.new={id}", "--fault", "none", "--nodes", "1")
        return self.start(code, "service", "--run", command, *orders, *options)

    def files_with(self, text: str, directory: str) -> list[Path]:
        files = filter(Path.is_file, (self.path / directory).rglob("*"))
        return [file for file in files if text.encode() in file.read_bytes()]


def describe(run: Any) -> str:
    return "\n".join(f"{item['kind']}: {item['text']}" for item in run["findings"])


@linux_only
async def scripts_are_confined(path: Path) -> None:
    place, backup = Workplace(path), path / "backup"
    backup.write_text("real")
    steps = [PUBLISH, script("rm backup")]
    assert str(backup) in place.drill(INCONCLUSIVE, ONE_NODE, steps)
    assert backup.exists()
    place.drill(PASSED, f"confine = false\n{ONE_NODE}", steps)
    assert not backup.exists()


async def host_tools_are_refused(path: Path) -> None:
    tool = path / "systemctl"
    tool.write_text("#!/bin/sh\n")
    tool.chmod(0o755)
    place = Workplace(path, variables={"PATH": f"{path}:{os.environ['PATH']}"})
    findings = place.drill(INCONCLUSIVE, ONE_NODE, [PUBLISH, script("systemctl")])
    assert "it calls `systemctl`" in findings, findings
    place.drill(PASSED, ONE_NODE, [PUBLISH, script("systemctl", 'host_tools = "run"')])


async def crlf_in_a_script_is_named(path: Path) -> None:
    place = Workplace(path)
    for name, text in {
        "outer.sh": "#!/bin/sh\nsh inner.sh\n",
        "inner.sh": "set -eu\r\ntrue\r\n",
        "backup": "#!/bin/sh\r\ntrue\r\n",
        "tool.py": "#!/usr/bin/env python3\r\npass\r\n",
    }.items():
        (path / name).write_bytes(text.encode())
        (path / name).chmod(0o755)
    for command, name in (
        ("./outer.sh", "inner.sh"),
        ("./tool.py", "tool.py"),
        ("env A=b ./backup", "backup"),
    ):
        place.write(ONE_NODE, [PUBLISH, script(command)])
        cause = f"{name} has Windows line endings"
        assert cause in place.call(USAGE, "drill", "check", "ours.toml")
    assert cause in describe(place.run(INCONCLUSIVE))
    place.drill(PASSED, ONE_NODE, [PUBLISH, script(f"{sys.executable} ./tool.py")])

    place.write(ONE_NODE, [PUBLISH, "exec = '''\nset -eu\ntrue\n'''"])
    scenario = path / "ours.toml"
    scenario.write_text(scenario.read_text(), newline="\r\n")
    place.run(PASSED)


@linux_only
async def denied_hard_link_is_named(path: Path) -> None:
    (path / "last").mkdir()
    (path / "last/stream").touch()
    steps = [PUBLISH, script("cp -al last $LIFEBOAT_WORK/new")]
    findings = Workplace(path).drill(INCONCLUSIVE, f"confine = true\n{ONE_NODE}", steps)
    assert f"hard link to {path}/last/stream" in findings, findings


@linux_only
async def scripts_inherit_no_descriptor(path: Path) -> None:
    with (path / "log").open("w") as log:
        place = Workplace(path, descriptors=(log.fileno(),))
        steps = [PUBLISH, script(f"bash -c 'echo x >&{log.fileno()}'")]
        place.drill(FAILED, f"confine = true\n{ONE_NODE}", steps)
    assert (path / "log").read_text() == ""


@linux_only
@slow
async def fixed_port_of_an_application_stays_closed(path: Path) -> None:
    (path / "worker.py").write_text(WORKER)
    with ExitStack() as stack:
        port = reserve_port(stack)
        production = stack.enter_context(socket.create_server(("127.0.0.2", port)))
        app = f'name = "shop", command = "{sys.executable} worker.py", port = {port}'
        setup = f"confine = true\n{ONE_NODE}\napp = [{{ {app} }}]"
        steps = [PUBLISH, script(f"bash -c 'echo >/dev/tcp/127.0.0.2/{port}'")]
        findings = Workplace(path).drill(INCONCLUSIVE, setup, steps)
        assert f"connecting to 127.0.0.2:{port}" in findings, findings
        production.setblocking(False)
        try:
            production.accept()
        except BlockingIOError:
            return
        raise AssertionError("the script has connected")


@slow
async def restore_may_destroy_nothing(path: Path) -> None:
    place = Workplace(path)
    steps = [PUBLISH, script(BACK_UP, 'backup = "b"'), *LOSE_DISK]
    steps += ["ensure_streams = {}", PUBLISH, script(RESTORE, 'restores = "b"')]
    findings = place.drill(FAILED, ONE_NODE, steps, AFTER_BACKUP)
    assert "the recovery destroyed 100 messages" in findings, findings
    for limit in ("100", '"any"'):
        place.drill(PASSED, ONE_NODE, steps, f"{AFTER_BACKUP}\nmax_destroyed = {limit}")


async def loss_by_a_second_fault_is_not_blamed_on_the_restore(path: Path) -> None:
    steps = [PUBLISH, script(BACK_UP, 'backup = "b"'), 'stop = "n1"', 'start = "n1"']
    steps += [PUBLISH, *LOSE_DISK, script(RESTORE, 'restores = "b"')]
    Workplace(path).drill(PASSED, ONE_NODE, steps, f"{AFTER_BACKUP}\nmax_destroyed = 0")


@slow
async def runbook_has_to_be_checked_completely(path: Path) -> None:
    place = Workplace(path)
    create = "lifeboat restore stream $LIFEBOAT_WORK/b/ORDERS --rename IDLE"
    extra = script(f"{create} --set subjects='[\"idle\"]'")
    steps = [PUBLISH, script(BACK_UP, 'backup = "b"'), *LOSE_DISK]
    steps += [script(RESTORE, 'restores = "b"'), extra]
    findings = place.drill(INCONCLUSIVE, ONE_NODE, steps, AFTER_BACKUP)
    assert "stream IDLE: not checked" in findings, findings
    place.drill(PASSED, ONE_NODE, steps, f'{AFTER_BACKUP}\nunchecked = ["IDLE"]')


@slow
async def restore_from_one_of_several_backups_is_inconclusive(path: Path) -> None:
    place = Workplace(path)
    steps = [PUBLISH, script(BACK_UP), PUBLISH, script(f"{BACK_UP}-newer")]
    steps += [*LOSE_DISK, script(RESTORE)]
    findings = place.drill(INCONCLUSIVE, ONE_NODE, steps, AFTER_BACKUP)
    assert "whether its newest backup was restored" in findings, findings

    # The snapshot of the stream that a restore replaces is no backup.
    steps = [PUBLISH, script(BACK_UP), *LOSE_DISK, "ensure_streams = {}", PUBLISH]
    limit = f"{AFTER_BACKUP}\nmax_destroyed = 100"
    place.drill(PASSED, ONE_NODE, [*steps, script(RESTORE)], limit)

    # A lab learns of its commands only after its start.
    place.write(ONE_NODE, [], AFTER_BACKUP)
    place.variables["XDG_RUNTIME_DIR"] = str(path)
    place.call(PASSED, "lab", "up", "--scenario", "ours.toml")
    try:
        for command in (BACK_UP, f"{BACK_UP}-newer"):
            place.call(PASSED, "lab", "publish", "ORDERS", "--messages", "100")
            place.call(PASSED, "lab", "exec", command)
        place.call(PASSED, "lab", "kill", "n1", "--wipe")
        place.call(PASSED, "lab", "start", "n1")
        place.call(PASSED, "lab", "exec", RESTORE)
    finally:
        report = place.call(INCONCLUSIVE, "lab", "down", "--json")
    assert "whether its newest backup was restored" in report, report


@slow
async def unknown_user_is_inconclusive(path: Path) -> None:
    place = Workplace(path)
    user = '{ user: backup, permissions { publish { deny: "orders.>" } } }'
    callout = "authorization { auth_callout { issuer: A, auth_users: [backup] } }"
    accounts = f"accounts {{ APP {{ jetstream: enabled, users: [{user}] }} }}"
    (path / "nats.conf").write_text(f"{accounts}\n{callout}\n")
    setup = f'{ONE_NODE}\ncluster.config = "nats.conf"'
    for command in (BACK_UP, f"{BACK_UP} --user other --password x"):
        steps = [PUBLISH, script(command, 'backup = "b"')]
        findings = place.drill(INCONCLUSIVE, setup, steps)
        assert "permissions were not checked" in findings, findings
    place.drill(PASSED, setup, steps, f'{NOTHING}\nunchecked = "anything"')
    steps = [PUBLISH, script(BACK_UP, 'backup = "b", user = "backup"')]
    assert place.drill(PASSED, setup, steps) == ""


async def artifacts_have_no_secret(path: Path) -> None:
    inherited, assigned, in_url = "made-up-key-1", "made-up-word-2", "made-up-url-3"
    place = Workplace(path, variables={"AWS_SECRET_ACCESS_KEY": inherited})
    (path / "backup.sh").write_text(
        'echo "$AWS_SECRET_ACCESS_KEY $PGPASSWORD $1"\n'
        f'[ "$PGPASSWORD $1" = "{assigned} db://app:{in_url}@db" ] && exit 3\n'
    )
    command = f"PGPASSWORD={assigned} sh -x backup.sh db://app:{in_url}@db"
    place.write(ONE_NODE, [PUBLISH, script(command)])
    (path / "out").mkdir()
    reports = ("--html", "--junit", "out/junit.xml", "--markdown", "out/summary.md")
    run = place.run(FAILED, "--artifacts", "out", *reports)
    for secret in (inherited, assigned, in_url):
        assert place.files_with(secret, "out") == [], secret
        assert secret not in json.dumps(run), run

    saved = f"{run['artifacts']}/scenario.toml"
    (path / "again.toml").write_text((path / saved).read_text())
    findings = describe(place.run(INCONCLUSIVE, file="again.toml"))
    assert "set the variable LIFEBOAT_EXEC_COMMAND" in findings, findings
    place.variables["LIFEBOAT_EXEC_COMMAND"] = command
    assert "exited with 3" in describe(place.run(FAILED, file="again.toml"))

    # Earlier releases have saved a variable in place of each secret.
    partial = command.replace(assigned, "<secret:PGPASSWORD>")
    place.write(ONE_NODE, [PUBLISH, script(partial)])
    place.variables["PGPASSWORD"] = assigned
    assert "exited with 3" in describe(place.run(FAILED))


async def artifacts_have_no_argument_of_a_command(path: Path) -> None:
    place, secret = Workplace(path), "hush"
    commands = [
        f"DB_PASS={secret} true",
        f"PGPASSWORD='a {secret}' true",
        f"true -H 'Authorization: Bearer {secret}' -u app:{secret} -p{secret}",
        f"false -a {secret} 'host=db password={secret}'",
    ]
    (path / "worker.py").write_text(WORKER)
    worker = f"{sys.executable} worker.py -p{secret}"
    app = f'name = "shop", command = "{worker}", kill = "true {secret}"'
    app += ", publishes = false, consumes = false"
    setup = f"{ONE_NODE}\napp = [{{ {app} }}]\n# exec = 'mysql -p{secret}'"
    place.write(setup, [PUBLISH, *map(script, commands)])
    assert secret not in place.call(PASSED, "drill", "check", "ours.toml")

    (path / "out").mkdir()
    reports = ("--html", "--junit", "out/junit.xml", "--markdown", "out/summary.md")
    run = place.run(FAILED, "--artifacts", "out", *reports)
    assert "run `false …`" in describe(run), run
    assert place.files_with(secret, "out") == []
    assert secret not in json.dumps(run), run


async def service_saves_no_secret(path: Path) -> None:
    place, secret = Workplace(path), "made-up-word"
    command = f"URL=db://app:{secret}@db {sys.executable} worker.py -phush"
    work = f"PGPASSWORD={secret} DB_PASS=hush printenv PGPASSWORD"
    place.service(INCONCLUSIVE, command, "--work", work, "--out", "out")
    assert place.files_with(secret, "out") + place.files_with("hush", "out") == []

    for address in (f"postgres://app:{secret}@db/shop", f"host=db password={secret}"):
        error = place.service(USAGE, "true", "--dependency", f"DB={address}")
        assert "HOST:PORT" in error and secret not in error, error


@slow
async def exactly_once_needs_the_work(path: Path) -> None:
    place, worker = Workplace(path), f"{sys.executable} worker.py"
    once = ("--delivery", "exactly-once")
    assert "--work" in place.service(INCONCLUSIVE, worker, *once).splitlines()[0]
    place.service(PASSED, f"{worker} forward", *once)
    lines = place.service(PASSED, worker).splitlines()
    assert "only its deliveries" in lines[0], lines
    assert ["none", "pass", "10", "?", "?"] in [line.split() for line in lines], lines

    app = f'name = "shop", command = "{worker}", publishes = false, consumes = false'
    send = 'send = { subject = "shop.new", payload = "{id}", orders = 5 }'
    expect = f'{NOTHING}\ndelivery = "exactly-once"\nmin_acknowledged = 1'
    setup, steps = (
        f"cluster.nodes = 1\napp = [{{ {app} }}]",
        [send, "wait_consumed = {}"],
    )
    findings = place.drill(INCONCLUSIVE, setup, steps, expect)
    assert "the work was not reported" in findings, findings


async def missing_server_is_the_only_finding(path: Path) -> None:
    place = Workplace(path)
    place.write(ONE_NODE, [PUBLISH, 'upgrade = { node = "n1", to = "2.99.0" }'])
    findings = place.run(INCONCLUSIVE, "--offline")["findings"]
    assert len(findings) == 1 and "2.99.0" in findings[0]["text"], findings


@slow
async def wait_replicas_outlasts_a_move(path: Path) -> None:
    tags = json.dumps([["old"]] * 3 + [["new"]] * 3)
    placed = ', replicas = 3, config.placement.tags = ["old"] }]'
    setup = f"cluster = {{ nodes = 6, tags = {tags} }}\n{ORDERS.replace(' }]', placed)}"
    steps = [
        PUBLISH,
        'latency = { node = ["n4", "n5", "n6"], by = "50ms" }',
        'update = { stream = "ORDERS", config.placement.tags = ["new"] }',
        'wait_replicas = "ORDERS"',
        "heal = {}",
    ]
    place = Workplace(path)
    place.write(setup, steps)
    history = (path / place.run(PASSED)["artifacts"] / "history.jsonl").read_text()
    (line,) = (line for line in history.splitlines() if "ORDERS is on" in line)
    assert all(node in line for node in ("n4", "n5", "n6")), line


@slow
async def backlog_of_a_deleted_consumer_has_to_go(path: Path) -> None:
    """Servers up to 2.12.3 keep a backlog of more than 100,000 messages."""
    setup = """cluster.nodes = 1
workload.size = "16B"
[[stream]]
name = "EVENTS"
subjects = ["events.>"]
config.retention = "interest"
idle_consumers = [
  { name = "gone", filter_subject = "events.a" },
  { name = "idle", filter_subject = "events.b" },
]"""
    steps = [
        'publish = { stream = "EVENTS", subject = "events.b", messages = 200 }',
        'publish = { stream = "EVENTS", subject = "events.a", messages = 101000 }',
        'delete_consumer = { stream = "EVENTS", consumer = "gone" }',
    ]
    findings = Workplace(path, "2.12.3").drill(FAILED, setup, steps)
    assert "that no consumer needs" in findings, findings
    steps[1] = steps[1].replace("101000", "100")
    Workplace(path, "2.12.3").drill(PASSED, setup, steps)


@slow
async def changed_creation_time_fails(path: Path) -> None:
    """On 2.14.5, an update saves the time of the last start as the creation time."""
    restart = ['stop = "n1"', 'start = "n1"']
    update = 'update = { stream = "ORDERS", config.description = "Orders" }'
    steps = [PUBLISH, *restart, update, *restart]
    findings = Workplace(path, "2.14.5").drill(FAILED, ONE_NODE, steps)
    assert "its creation time has changed" in findings, findings
    Workplace(path, "2.15.1").drill(PASSED, ONE_NODE, steps)


@slow
async def consumer_with_two_leaders_fails(path: Path) -> None:
    """On 2.12.5, a node that restarts after an update runs the consumer alone."""
    setup = ORDERS.replace(" }]", ', replicas = 3, consumers = ["billing"] }]')
    steps = [
        PUBLISH,
        *(f'stop = "n{number}"' for number in (1, 2, 3)),
        "start_all = {}",
        'wait_replicas = "ORDERS"',
        'update = { stream = "ORDERS", config.description = "Orders" }',
        "meta_snapshot = {}",
        'kill = { node = "meta leader", as = "victim" }',
        'start = "victim"',
        'run = "5s"',
    ]
    findings = Workplace(path, "2.12.5").drill(FAILED, setup, steps)
    assert "consumer billing of ORDERS" in findings, findings
