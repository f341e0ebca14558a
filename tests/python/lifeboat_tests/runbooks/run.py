"""Runs runbooks against a real loss, and through the drills of `drill init`.

The arguments are names of runbooks; by default all run. The exit code is 1 unless
both verdicts are right, and each failure begins with its cause.
"""

import asyncio
import logging
import os
import subprocess
import sys
import tempfile
import time
from contextlib import AsyncExitStack
from pathlib import Path

from lifeboat_tests.paths import ROOT, find_lifeboat
from lifeboat_tests.runbooks.production import STREAMS, Production
from lifeboat_tests.runbooks.scripts import RUNBOOKS, Runbook

COMMAND_SECONDS = 400


def call(command: str, production: Production) -> subprocess.CompletedProcess[str]:
    programs = [
        Path(find_lifeboat()).parent,
        ROOT / "tests/advice/bin",
        Path(sys.executable).parent,
    ]
    variables = {
        "PATH": os.pathsep.join([*map(str, programs), os.environ["PATH"]]),
        "XDG_CONFIG_HOME": str(production.directory),
        "NATS_URL": production.url,
    }
    return subprocess.run(
        ["sh", "-c", command],
        cwd=production.directory,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS,
        check=False,
    )


async def recovers(runbook: Runbook, production: Production) -> bool:
    await production.publish("before the backup", list(STREAMS))
    backup = call('cd drills && ./backup.sh "$PWD/saved"', production)
    await production.lose(runbook.disaster)
    restore = call('cd drills && ./restore.sh "$PWD/saved"', production)
    if runbook.cause is None:
        assert backup.returncode == restore.returncode == 0, (
            backup.stderr + restore.stderr
        )
    return all([await production.is_whole(name) for name in STREAMS])


async def compare(name: str, directory: Path) -> bool:
    runbook = RUNBOOKS[name]
    async with AsyncExitStack() as stack:
        production = Production(stack, directory)
        await production.start()
        (directory / "nats/context.txt").write_text(runbook.selected_context)
        init = call(
            "lifeboat drill init --context backup --server-config n1.conf", production
        )
        assert init.returncode == 0, init.stderr
        for script, text in (("backup", runbook.backup), ("restore", runbook.restore)):
            if text:
                (directory / f"drills/{script}.sh").write_text(
                    f"#!/bin/sh\nset -eu\n{text}\n"
                )
        has_recovered = await recovers(runbook, production)

    began = time.monotonic()
    drill = call(f"lifeboat drill run drills/{runbook.disaster}.toml", production)
    seconds = time.monotonic() - began
    answer, *rest = drill.stdout.splitlines() or [""]
    first_lines = [answer, *[line for line in rest if line.startswith("  ")][:3]]
    if runbook.cause is None:
        is_right = (
            has_recovered
            and drill.returncode == 0
            and "not checked" not in drill.stdout
        )
    else:
        is_right = (
            not has_recovered
            and drill.returncode == 10
            and runbook.cause in "\n".join(first_lines)
        )

    print(
        f"{name}: recovered: {has_recovered}; drill: exit code {drill.returncode} after {seconds:.0f} s"
    )
    if not is_right:
        print("WRONG", drill.stderr, drill.stdout, sep="\n")
    elif runbook.cause:
        print(*first_lines, sep="\n")
    return is_right


def main() -> int:
    # nats.py logs an error when it closes a connection with TLS.
    logging.disable()
    results = []
    for name in sys.argv[1:] or RUNBOOKS:
        with tempfile.TemporaryDirectory() as directory:
            results.append(asyncio.run(compare(name, Path(directory))))
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
