"""Gives a case a second account, which mirrors a stream of the first."""

import re
from collections.abc import Iterator
from dataclasses import replace

from lifeboat_tests.generated.account import Account, make_copy
from lifeboat_tests.generated.client import FAR_MIRROR, SECOND_ACCOUNT
from lifeboat_tests.generated.runbook import BACKUP, RESTORE, Runbook

SECOND = f"--context {SECOND_ACCOUNT}"
LOGINS = f"--sys-context lifeboat-system --context APP {SECOND}"
IGNORE_WARNING = " || [ $? = 12 ]"


def add_mirror(account: Account) -> bool:
    """Returns whether the account has a stream for it. Applications need one account."""
    logs = [stream for stream in account.streams if stream.keeps_everything]
    if account.has_app or not logs:
        return False
    mirror = make_copy(FAR_MIRROR, logs[0])
    mirror.config["num_replicas"] = account.nodes
    account.streams.append(mirror)
    return True


def has_mirror(account: Account) -> bool:
    return any(stream.name == FAR_MIRROR for stream in account.streams)


def for_both(lines: list[str]) -> Iterator[str]:
    """Extends the commands to both accounts, unless they name one."""
    for line in lines:
        # The second account has no consumers.
        if "--context" in line or re.search("config apply .*--positions", line):
            yield line
        elif line.startswith("lifeboat config"):
            words = line.split()
            words[3] += "-second"
            yield from (line, " ".join([*words, SECOND]))
        else:
            command = re.sub(
                r"^(lifeboat \w+) account (.*)", rf"\1 system \2 {LOGINS}", line
            )
            # A repeated restore of a system warns once clients have replaced every key.
            yield command + (IGNORE_WARNING if "--if-exists skip" in line else "")


def mistakes(kind: str, right: Runbook) -> Iterator[Runbook]:
    """Yields the mistakes that need two accounts."""
    wrong = replace(right, style="", target=FAR_MIRROR, stops_clients=True)
    if kind == "omitted":
        restore = [f"{RESTORE} --exclude-account {SECOND_ACCOUNT}"]
        yield replace(wrong, variant="account", backup=[BACKUP], restore=restore)
    elif kind == "skipped":
        backup, restore = (
            [f"{command} --context APP", "sleep 0.5", f"{command}-second {SECOND}"]
            for command in (BACKUP, RESTORE)
        )
        # The restore warns that it can't see the upstream. This runbook ignores that.
        restore[-1] += IGNORE_WARNING
        wrong = replace(wrong, variant="mirror saved later", final_seconds=3)
        yield replace(wrong, backup=backup, restore=restore)
