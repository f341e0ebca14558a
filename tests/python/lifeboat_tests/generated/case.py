"""Draws a case, and writes it as a scenario with its scripts."""

import json
import shlex
import sys
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from random import Random

from lifeboat_tests.generated import go_app, second_account
from lifeboat_tests.generated.account import (
    Account,
    Clients,
    Json,
    Stream,
    draw_account,
)
from lifeboat_tests.generated.client import FAR_MIRROR, SECOND_ACCOUNT
from lifeboat_tests.generated.mistakes import GO_KINDS, KINDS, Mistakes
from lifeboat_tests.generated.runbook import (
    EARLIER_BACKUP,
    LONG_OUTAGE_SECONDS,
    Runbook,
    draw_runbook,
)
from lifeboat_tests.paths import ROOT

APP = {"app": "app"}
COMMON_KINDS = [kind for kind in KINDS if kind not in GO_KINDS]
# These mistakes are half as frequent, because they are slow or have few variants.
RARE_KINDS = ["less-replicated", "paused", "resumed"]
# A length divisible by 3 or 5 would give some kinds always the same clients.
ROTATION = [*COMMON_KINDS, *(kind for kind in COMMON_KINDS if kind not in RARE_KINDS)]
GO_ROTATION = [*GO_KINDS * 3, *COMMON_KINDS]
# nats.go waits 2 s between its attempts to reconnect.
RECONNECT_TIME = "2500ms"


@dataclass
class Case:
    account: Account
    runbook: Runbook

    def describe(self) -> str:
        account, runbook = self.account, self.runbook
        words = [
            runbook.variant or runbook.style,
            f"R{account.nodes}",
            self.describe_clients(),
            " ".join(
                s.name + "*" * s.is_created_by_app + "!" * (s.name == runbook.target)
                for s in account.streams
            ),
        ]
        if runbook.outage != "short":
            words.append(f"{runbook.outage} for {LONG_OUTAGE_SECONDS} s")
        return ", ".join(words)

    def describe_clients(self) -> str:
        clients: str = self.account.clients
        if clients == "Go":
            clients += f" with {self.account.shutdown}"
        if self.runbook.stops_clients:
            return f"stopped {clients}"
        return (
            f"restarted {clients}"
            if self.runbook.restarts_app
            else f"running {clients}"
        )


def uses_go(number: int) -> bool:
    return number % 3 == 0


def draw_case(seed: int, number: int) -> Case:
    """Even numbers are right runbooks. Odd ones have each kind of mistake in turn."""
    rng = Random(f"{seed}/{number}")
    clients: list[Clients]
    if uses_go(number):
        clients = ["Go"]
        kind = GO_ROTATION[number // 6 % len(GO_ROTATION)]
    else:
        clients = ["Python", "Python", "workload"]
        kind = ROTATION[number // 2 % len(ROTATION)]
    # A fifth of the cases, and none with Go, because applications need one account.
    has_second_account = number % 15 in (4, 8, 14)
    while True:
        account = draw_account(rng, rng.choice(clients))
        if has_second_account and not second_account.add_mirror(account):
            continue
        right = draw_runbook(rng, account)
        if number % 2 == 0:
            return Case(account, right)
        wrong = list(KINDS[kind](Mistakes(account, right)))
        if has_second_account and rng.random() < 0.7:
            wrong = list(second_account.mistakes(kind, right)) or wrong
        if wrong:
            # Variants that fit many streams would crowd out the others.
            variant = rng.choice(sorted({each.variant for each in wrong}))
            runbook = rng.choice([each for each in wrong if each.variant == variant])
            return Case(account, replace(runbook, kind=kind))


def write_case(case: Case, directory: Path) -> None:
    (directory / "case.json").write_text(json.dumps(asdict(case), indent=2) + "\n")
    (directory / "scenario.toml").write_text(scenario(case))
    preamble = [
        "set -eux",
        "directory=$PWD",
        f'tool() {{ {python("tools")} "$@"; }}',
        f'witness() {{ (cd "$directory" && {python("witness")} "$@"); }}',
        'cd "$LIFEBOAT_WORK"',
    ]
    scripts = {"backup": case.runbook.backup, "restore": case.runbook.restore}
    if case.runbook.has_earlier_backup:
        scripts["earlier-backup"] = EARLIER_BACKUP
    if second_account.has_mirror(case.account):
        scripts = {k: list(second_account.for_both(v)) for k, v in scripts.items()}
    for name, lines in scripts.items():
        (directory / f"{name}.sh").write_text("\n".join([*preamble, *lines, ""]))


def python(module: str) -> str:
    # Only the application needs packages, and Python starts faster without them.
    options = [] if module == "app" else ["-S"]
    command = [sys.executable, *options, "-m", f"lifeboat_tests.generated.{module}"]
    return shlex.join(["env", f"PYTHONPATH={ROOT / 'tests/python'}", *command])


def scenario(case: Case) -> str:
    account, runbook = case.account, case.runbook
    fields: Json = {
        "name": "generated",
        "guarantee": "account-restore",
        "about": "All disks are lost, and a generated runbook restores the account.",
        "confine": {"write": ["."]},
        "cluster": {"nodes": account.nodes},
        "workload": {"rate": 0 if account.has_app else account.rate, "size": "128B"},
        "expect": {"lost": "after-backup", "min_acknowledged": 1},
    }
    # Some runbooks let clients publish meanwhile, and some streams stay idle.
    fields["expect"] |= {"max_destroyed": "any", "unchecked": "anything"}
    if runbook.recovery_seconds:
        fields["expect"]["recovery_time"] = f"{runbook.recovery_seconds}s"
    if runbook.fails_over:
        fields["recovery_cluster"] = {"nodes": account.nodes}
    if account.has_app:
        program = f"../{go_app.BINARY}" if account.clients == "Go" else python("app")
        command = f"exec {program}"
        fields["app"] = [{"name": "app", "command": command, "within": "15s"}]
    if declared := [s for s in account.streams if not s.is_created_by_app]:
        fields["stream"] = [declare_stream(account, stream) for stream in declared]
    fields["step"] = steps(account, runbook)
    lines = []
    for key, value in fields.items():
        if isinstance(value, list):
            lines += [f"{key} = [", *(f"  {toml(each)}," for each in value), "]"]
        else:
            lines.append(f"{key} = {toml(value)}")
    return "\n".join([*lines, ""])


def toml(value: object) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{k} = {toml(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(toml, value)) + "]"
    return json.dumps(value)


def declare_stream(account: Account, stream: Stream) -> Json:
    config = dict(stream.config)
    fields: Json = {"name": stream.name, "replicas": config.pop("num_replicas")}
    if stream.name == FAR_MIRROR:
        fields["account"] = SECOND_ACCOUNT
    if stream.kind == "objects":
        return {**fields, "objects": True}
    if stream.kind == "mirror":
        return {**fields, "mirror": config["mirror"]["name"], "config": stream.limits}
    fields.update(subjects=config.pop("subjects"), config=config)
    if stream.keys:
        fields["keys"] = stream.keys
    readers = "external_consumers" if account.has_app else "consumers"
    for consumer in stream.consumers:
        if consumer.is_durable and not consumer.is_created_by_app:
            key = "idle_consumers" if consumer.mode == "idle" else readers
            fields.setdefault(key, []).append(
                {"name": consumer.name, **consumer.config}
            )
    return fields


def outage_steps(runbook: Runbook) -> list[Json]:
    delay = {"run": f"{LONG_OUTAGE_SECONDS}s"}
    result: list[Json] = [{"kill_all": {"wipe": True}}]
    if runbook.outage == "down":
        result.append(delay)
    result.append({"fail_over": {}} if runbook.fails_over else {"start_all": {}})
    result.append({"wait_ready": {}})
    if runbook.outage == "empty":
        result.append(delay)
    return result


def steps(account: Account, runbook: Runbook) -> list[Json]:
    def witness(moment: str) -> Json:
        return {"exec": {"command": f"{python('witness')} {moment}"}}

    def script(name: str, **label: str) -> Json:
        labels = label if runbook.has_labels else {}
        return {"exec": {"command": f"sh {name}.sh", **labels}}

    def for_each(kind: str, step: str, **fields: object) -> list[Json]:
        streams = [] if account.has_app else account.streams
        return [
            {step: {"bucket": s.bucket, **fields}} for s in streams if s.kind == kind
        ]

    pauses_consumers = not account.has_app and account.has_backlog
    pauses_consumers &= any(
        c.mode == "pull" for s in account.streams for c in s.consumers
    )
    result: list[Json] = []
    if account.has_app:
        result.append({"wait_app": {**APP, "published": 5}})
    result += for_each("objects", "put_objects", objects=2, size="4KiB")
    result.append({"run": "500ms"})
    if runbook.has_earlier_backup:
        result += [script("earlier-backup", backup="earlier"), {"run": "500ms"}]
    result += for_each("objects", "put_objects", objects=4, size="150KiB")
    # Acknowledgements of the last 2 s before a backup may be repeated, but not these.
    result += [witness("early"), {"run": "1200ms"}]
    if pauses_consumers:
        result.append({"stop_workload": {"only": "consumers"}})
    result += [{"run": "1s"}, witness("before"), script("backup", backup="nightly")]
    if pauses_consumers and not runbook.stops_clients:
        result.append({"start_workload": {"only": "consumers"}})
    result.append({"run": "500ms"})
    if runbook.stops_clients:
        only = {"only": "publishers"} if pauses_consumers else {}
        result.append({"stop_app": APP} if account.has_app else {"stop_workload": only})
        result.append(witness("stopped"))
    result += outage_steps(runbook)
    result.append(script("restore", restores="nightly"))
    result.append(witness("after"))
    if runbook.stops_clients:
        result.append({"start_app": APP} if account.has_app else {"start_workload": {}})
    elif runbook.restarts_app:
        result += [{"run": RECONNECT_TIME}, {"stop_app": APP}, {"start_app": APP}]
    elif account.clients == "Go":
        result.append({"run": RECONNECT_TIME})
    result.append({"run": f"{int(runbook.final_seconds * 1000)}ms"})
    if account.has_app and any(stream.consumers for stream in account.streams):
        result.append(witness("end"))
    return (
        result + for_each("objects", "read_objects") + for_each("bucket", "read_bucket")
    )
