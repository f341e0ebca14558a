"""Runs `examples/billing/postgres` with a real PostgreSQL, which is also the oracle."""

import argparse
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

from lifeboat_tests.paths import ROOT, find_lifeboat

RUN_SECONDS = 900
FAILED = 10
HANDLE = "    async def handle(self, message: Msg) -> None:\n"


@contextlib.contextmanager
def run_postgres() -> Iterator[dict[str, str]]:
    """PostgreSQL refuses to run as root."""
    programs = subprocess.check_output(["pg_config", "--bindir"], text=True).strip()
    user = "nobody" if os.getuid() == 0 else None
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = str(listener.getsockname()[1])
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        if user:
            shutil.chown(directory, user)

        def run(program: str, *arguments: str) -> None:
            command = [f"{programs}/{program}", "-D", f"{directory}/data", *arguments]
            quiet = subprocess.DEVNULL
            subprocess.run(command, user=user, cwd=directory, stdout=quiet, check=True)

        run("initdb", "--auth=trust", "--username=postgres", "--no-sync")
        run("pg_ctl", "start", "-o", f"-p {port} -h 127.0.0.1 -k {directory}")
        try:
            yield {"PGHOST": "127.0.0.1", "PGPORT": port, "PGUSER": "postgres"}
        finally:
            run("pg_ctl", "stop", "--mode=immediate")


@contextlib.contextmanager
def prepare_compose(directory: Path) -> Iterator[dict[str, str]]:
    """The image is empty, and the container gets the Python of these tests."""
    name = f"lifeboat-test-{uuid.uuid4().hex}"
    roots = {"/usr", "/lib", "/lib64", "/etc/passwd", sys.prefix, sys.base_prefix}
    # The environment reaches its Python through a link in this directory.
    roots.add(str(ROOT / "target/tools/bin"))
    worker = {
        "command": [sys.executable, "/billing/billing_worker.py"],
        "volumes": [f"{root}:{root}:ro" for root in roots if Path(root).exists()],
    }
    (directory / "test.json").write_text(json.dumps({"services": {"worker": worker}}))
    subprocess.run(["docker", "import", "-", name], input=bytes(1024), check=True)
    has_plugin = not subprocess.call(["docker", "compose"], stderr=subprocess.DEVNULL)
    try:
        yield {
            "COMPOSE": "docker compose" if has_plugin else "docker-compose",
            "COMPOSE_FILE": "compose.yaml:test.json",
            "COMPOSE_PROJECT_NAME": name,
            "WORKER_IMAGE": name,
        }
        listing = ["docker", "ps", "--all", "--quiet", "--filter", f"ancestor={name}"]
        assert not subprocess.check_output(listing), "containers are left"
    finally:
        subprocess.run(["docker", "rmi", "--force", name], check=False)


def run_example(is_faulty: bool, in_compose: bool, options: list[str]) -> None:
    with contextlib.ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        directory = scratch / "billing"
        shutil.copytree(ROOT / "examples/billing/postgres", directory)
        if is_faulty:
            worker = directory / "billing_worker.py"
            early = (
                f"{HANDLE}        await message.ack()\n        message._ackd = False\n"
            )
            worker.write_text(worker.read_text().replace(HANDLE, early))
        programs = [Path(find_lifeboat()).parent, Path(sys.executable).parent]
        path = os.pathsep.join([*map(str, programs), os.environ["PATH"]])
        variables = {**os.environ, "PATH": path, **stack.enter_context(run_postgres())}
        if in_compose:
            variables.update(stack.enter_context(prepare_compose(directory)))
            options = ["compose", *options]

        started = time.monotonic()
        command = [str(directory / "drill.sh"), *options, "--out", "out"]
        code = subprocess.call(command, env=variables, timeout=RUN_SECONDS)
        print(f"{time.monotonic() - started:.0f} s")
        query = ["psql", "-Atc", "select count(*) from bills"]
        bills = int(subprocess.check_output(query, env=variables))
        drills = json.loads((directory / "out/service.json").read_text())["drills"]

    assert code == (FAILED if is_faulty else 0), code
    done = sum(drill["sent"] - drill["never_done"] for drill in drills)
    poisoned = sum(drill["fault"] == "poison-message" for drill in drills)
    assert done - poisoned <= bills <= done, (bills, done)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", choices=["faulty", "correct"])
    parser.add_argument("--compose", action="store_true")
    arguments, options = parser.parse_known_args()
    run_example(arguments.version == "faulty", arguments.compose, options)


if __name__ == "__main__":
    main()
