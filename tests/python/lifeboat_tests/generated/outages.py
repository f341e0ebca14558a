"""Runs a continuous backup through random outages, and restores each of its points.

The variables LIFEBOAT and LIFEBOAT_MINIO name the binaries. It needs Linux.
"""

import argparse
import asyncio
import contextlib
import json
import os
import random
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lifeboat_tests.generated.client import Client
from lifeboat_tests.generated.faulty import KEYS, NODES, FaultySystem
from lifeboat_tests.paths import find_lifeboat

REPLICAS = {"A1": 1, "B1": 1, "A3": 3, "DIRECT3": 3, "DIRECT5": 5}
FAULTS = ["kill", "pause", "partition", "quorum", "password", "store"]
MAX_MESSAGES = 100
# A stream counts as having a leader while its acknowledgements are this close.
MAX_GAP = 2.0
REPOSITORY = "--repo=s3://backups/nats"


def connect(port: int) -> Client:
    url = f"127.0.0.1:{port}"
    return Client({"NATS_URL": url, "NATS_USER": "app", "NATS_PASSWORD": "app"})


def environment(port: int) -> dict[str, str]:
    endpoint = f"http://127.0.0.1:{port}"
    return {**KEYS, "AWS_REGION": "us-east-1", "AWS_ENDPOINT_URL": endpoint}


def announced_removals(log: str, stream: str) -> int:
    """A snapshot may lack the oldest messages if the limit evicts them meanwhile."""
    note = re.search(rf"\b{stream}: during the backup, .* removed (\d+) message", log)
    return int(note[1]) if note else 0


class Run:
    def __init__(self, system: FaultySystem, seed: int) -> None:
        self.system, self.rng = system, random.Random(seed)
        self.is_running = True
        self.victims: set[int] = set()
        # The nodes of the streams with one replica. They work behind a partition too.
        self.homes: dict[str, int] = {}
        # By stream: the payloads, and the times at which the store was reachable too.
        self.payloads: dict[str, dict[int, bytes]] = {name: {} for name in REPLICAS}
        self.acks: dict[str, list[tuple[float, int]]] = {name: [] for name in REPLICAS}
        # When each point was printed, and the last sequences that it restores.
        self.points: list[tuple[float, dict[str, int]]] = []
        self.problems: list[str] = []
        self.fault_ends: list[float] = []

    def create_streams(self) -> None:
        client = connect(self.system.nodes[0].port)
        for name, replicas in REPLICAS.items():
            config = {"name": name, "num_replicas": replicas, "max_msgs": MAX_MESSAGES}
            config["allow_direct"] = name.startswith("DIRECT")
            created = client.request(f"STREAM.CREATE.{name}", config)
            if replicas == 1:
                self.homes[name] = int(created["cluster"]["leader"][1:])
            consumer = {"stream_name": name, "config": {"durable_name": "idle"}}
            client.request(f"CONSUMER.CREATE.{name}.idle", consumer)

    def publish(self, stream: str) -> None:
        while self.is_running:
            time.sleep(0.1)
            others = [one for one in NODES if one not in self.victims]
            node = self.homes.get(stream, random.choice(others))
            with contextlib.suppress(OSError, ValueError, KeyError):
                client = connect(self.system.nodes[node].port)
                client.inbox += stream
                client.connect()
                client.requests = time.time_ns()
                is_home = stream in self.homes
                while self.is_running and (is_home or node not in self.victims):
                    payload = random.randbytes(100)
                    reply = client.send(stream, payload, {})
                    subject, _, response = client.receive()
                    if subject != reply:
                        break
                    sequence = json.loads(response)["seq"]
                    self.payloads[stream][sequence] = payload
                    if not self.system.is_store_cut:
                        self.acks[stream].append((time.time(), sequence))
                    time.sleep(0.09)

    async def inject(self, fault: str) -> None:
        system, rng = self.system, self.rng
        count = {"quorum": 3, "password": 0, "store": 0}.get(fault, rng.randint(1, 2))
        self.victims, seconds = set(rng.sample(NODES, count)), rng.randint(5, 40)
        print(time.strftime("%T"), fault, sorted(self.victims), f"for {seconds} s")
        servers = [system.nodes[node] for node in self.victims]
        system.is_store_cut = fault == "store"
        if fault == "password":
            system.rotate_password()
        elif fault == "partition":
            system.isolated = self.victims
        else:
            for server in servers:
                server.pause() if fault == "pause" else server.kill()
        await asyncio.sleep(seconds)
        for server in servers:
            server.resume() if server.is_running else server.start()
        system.is_store_cut, system.isolated, self.victims = False, set(), set()
        self.fault_ends.append(time.time())
        await asyncio.sleep(rng.randint(10, 25))

    def restore(self, number: int) -> dict[str, int]:
        """Compares a point with what was acknowledged. Returns its last sequences."""
        system, ends = self.system, {}
        words = f"restore account {REPOSITORY} --at={number} --replicas=1 --no-context"
        restored = subprocess.run(
            [find_lifeboat(), *words.split(), f"--server={system.spare.address}"],
            env=environment(system.minio.port),
            capture_output=True,
            check=False,
        )
        if restored.returncode not in (0, 12):
            self.problems.append(f"point {number}: {restored.stderr.decode()}")
        client = connect(system.spare.port)
        for stream, payloads in self.payloads.items():
            if not (info := client.request(f"STREAM.INFO.{stream}")):
                self.problems.append(f"point {number} lacks {stream}")
                continue
            ends[stream] = last = info["state"]["last_seq"]
            found = {one.sequence: one.payload for one in client.read_messages(info)}
            evicted = announced_removals(restored.stderr.decode(), stream)
            due = range(last - MAX_MESSAGES + 1 + evicted, last + 1)
            wrong = [n for n in due if n in payloads and found.get(n) != payloads[n]]
            if wrong:
                self.problems.append(f"point {number}: {stream} differs at {wrong}")
            if restored.returncode == 0 and not client.read_consumers(stream):
                self.problems.append(f"point {number}: {stream} lacks its consumer")
            client.request(f"STREAM.DELETE.{stream}")
        return ends

    async def check_points(self, output: asyncio.StreamReader) -> None:
        turn, checks, newest = asyncio.Lock(), [], 0

        async def check(number: int, at: float) -> None:
            async with turn:
                self.points.append((at, await asyncio.to_thread(self.restore, number)))

        async for line in output:
            first, newest = newest + 1, json.loads(line)["point"]["number"]
            for number in range(first, newest + 1):
                checks.append(asyncio.create_task(check(number, time.time())))
        await asyncio.gather(*checks)

    def longest_wait(self, stream: str) -> tuple[float, float]:
        """Returns how long it worked without a point from that time, and since when."""
        worst, works_until, later = (0.0, 0.0), 0.0, float("inf")
        points, saved_at = list(self.points), float("inf")
        for at, sequence in reversed(self.acks[stream]):
            works_until, later = (at if later - at > MAX_GAP else works_until), at
            while points and points[-1][1].get(stream, 0) >= sequence:
                saved_at = points.pop()[0]
            worst = max(worst, (min(saved_at, works_until) - at, at))
        return worst

    async def execute(self, minutes: float, faults: list[str]) -> None:
        directory = self.system.directory
        await asyncio.to_thread(self.create_streams)
        words = f"backup account {REPOSITORY} --every=2s --json --verbose"
        with (directory / "writer.log").open("wb") as log:
            writer = await asyncio.create_subprocess_exec(
                find_lifeboat(),
                *words.split(),
                f"--context={directory}/context.json",
                env=environment(self.system.store),
                stdout=subprocess.PIPE,
                stderr=log,
            )
        assert writer.stdout
        publishers = (asyncio.to_thread(self.publish, name) for name in REPLICAS)
        tasks = asyncio.gather(self.check_points(writer.stdout), *publishers)
        try:
            end = time.time() + 60 * minutes
            await asyncio.sleep(10)
            while not self.fault_ends or time.time() < end:
                await self.inject(self.rng.choice(faults))
                pages = Path(f"/proc/{writer.pid}/statm").read_text().split()[1]
                memory = int(pages) * os.sysconf("SC_PAGESIZE") >> 20
                wait = max(map(self.longest_wait, REPLICAS))[0]
                print(f"  {len(self.points)} points, {memory} MiB, {wait:.1f} s")
        finally:
            self.is_running = False
            writer.terminate()
            await tasks


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("out", type=Path, help="a new directory for stores and logs")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--minutes", type=float, default=60, help="0 runs one fault")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    arguments = parser.parse_args()
    arguments.out.mkdir()
    threads = ThreadPoolExecutor(len(REPLICAS) + 2)
    asyncio.get_running_loop().set_default_executor(threads)
    with FaultySystem(arguments.out.resolve()) as system:
        await system.start(os.path.abspath(os.environ["LIFEBOAT_MINIO"]))
        run = Run(system, arguments.seed)
        await run.execute(arguments.minutes, arguments.faults)
    for stream, acks in run.acks.items():
        seconds, since = run.longest_wait(stream)
        start = time.strftime("%T", time.localtime(since))
        print(
            f"{stream}: {len(acks)} messages, longest wait {seconds:.1f} s at {start}"
        )
    later = sum(at > run.fault_ends[0] for at, _ in run.points)
    if not later:
        run.problems.append("the backup added no point after the first fault")
    summary = (
        f"faults: {len(run.fault_ends)}; {len(run.points)} points were restored,"
        f" {later} of them from after the first fault"
    )
    print(*run.problems, summary, sep="\n")
    return int(bool(run.problems) or not all(run.acks.values()))


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
