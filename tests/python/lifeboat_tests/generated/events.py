"""What happens to a system over weeks, and the record of the states that it had."""

import json
import random
import shutil
import time
from dataclasses import dataclass, field

from lifeboat_tests.generated.client import Client
from lifeboat_tests.generated.system import CONFIGS, OTHER, OWN, States, System
from lifeboat_tests.server import VERSION

# The events that remove what no limit and no consumer would remove.
DISASTERS = (
    "remove",
    "purge",
    "recreate",
    "delete",
    "wipe",
    "forget",
    "replace_worker",
    "transform_copy",
    "roll_back",
    "boot_old_disk",
)
# The limit that an edit changes, and its values.
LIMITS = {"RING": ("max_msgs", [4, 8, 12]), "KEYS": ("max_msgs_per_subject", [1, 2])}


@dataclass
class Source:
    """A backup or the copy of a disk, with what it has of the own account."""

    path: str
    states: States
    # The payloads that had been published.
    published: frozenset[bytes]
    is_backup: bool
    is_clean: bool = True


@dataclass
class Events:
    """Each method without an underscore is an event. Most concern the own account."""

    system: System
    rng: random.Random
    log: list[str] = field(default_factory=list)
    sources: list[Source] = field(default_factory=list)
    published: set[bytes] = field(default_factory=set)
    purged: set[bytes] = field(default_factory=set)
    counter: int = 0
    # Whether something was destroyed since the last point.
    has_disaster: bool = False

    def _unique(self, account: str) -> str:
        self.counter += 1
        return f"{account}-{self.counter}"

    def _choose(self, account: str, *without: str) -> tuple[Client, str]:
        names = [n for n in sorted(self.system.names(account)) if n not in without]
        if not names:
            self._create(account, "LOG")
        name = self.rng.choice(names or ["LOG"])
        self.log[-1] += f" {name} of {account}"
        return self.system.clients[account], name

    def _create(self, account: str, name: str) -> None:
        config = {"name": name, "description": self._unique(account), **CONFIGS[name]}
        self.system.clients[account].request(f"STREAM.CREATE.{name}", config)
        if name != "COPY":
            self._add_consumer(account, name)

    def _add_consumer(self, account: str, name: str, consumer: str = "pull") -> None:
        config = {"durable_name": consumer, "ack_policy": "explicit"}
        body = {"stream_name": name, "config": config}
        self.system.clients[account].request(f"CONSUMER.CREATE.{name}.{consumer}", body)

    def _consumer_of(self, name: str) -> str:
        """A stream has at most one."""
        return next(iter(self.system.clients[OWN].read_consumers(name)), "pull")

    def _publish(self, account: str, name: str) -> None:
        client = self.system.clients[account]
        for _ in range(self.rng.randint(1, 7)):
            payload = self._unique(account).encode()
            client.send(f"{name}.{self.rng.randrange(5)}", payload, {})
            assert "seq" in json.loads(client.receive()[2])
            self.published.add(payload)
        if name == "RING":
            self._wait_for_copy(account)

    def _spare_copy(self, name: str) -> None:
        """Servers before 2.15 damage a mirror whose upstream is behind it."""
        if name == "RING" and int(VERSION.split(".")[1]) < 15:
            self.system.clients[OWN].request("STREAM.DELETE.COPY")

    def _wait_for_copy(self, account: str) -> None:
        """The mirror is not checked, if it lags."""
        client, deadline = self.system.clients[account], time.monotonic() + 1
        while time.monotonic() < deadline:
            infos = [client.request(f"STREAM.INFO.{n}") for n in ("COPY", "RING")]
            if not all(infos):
                return
            copy, ring = (info["state"] for info in infos)
            if copy["last_seq"] >= ring["last_seq"] or not ring["messages"]:
                return
            time.sleep(0.01)

    def _add_source(self, path: str, states: States, *, is_backup: bool) -> Source:
        self.sources.append(Source(path, states, frozenset(self.published), is_backup))
        self.log[-1] += f" {path}"
        return self.sources[-1]

    def begin(self) -> None:
        for account in (OWN, OTHER):
            for name in CONFIGS:
                self._create(account, name)
        for account in (OWN, OTHER):
            for name in ["LOG", "RING", "RING", "RING", "KEYS", "JOBS"]:
                self._publish(account, name)

    def publish(self) -> None:
        account = self.rng.choice([OWN, OWN, OWN, OTHER])
        name = self._choose(account, "COPY")[1]
        if (account, name) == (OWN, "RING"):
            self._publish_to_ring()
        else:
            self._publish(account, name)

    def _publish_to_ring(self) -> None:
        """A message that the limit removes from the backlog of a consumer is lost."""
        backlogs = self.system.read(OWN)["RING"].backlogs.values()
        earlier = set(self.published)
        self._publish(OWN, "RING")
        new, kept = self.published - earlier, self.system.read(OWN)["RING"].payloads
        self.has_disaster |= any((backlog | new) - kept for backlog in backlogs)

    def consume(self) -> None:
        client, name = self._choose(OWN, "COPY")
        consumer = f"{name}.{self._consumer_of(name)}"
        pending = client.request(f"CONSUMER.INFO.{consumer}").get("num_pending", 0)
        for _ in range(min(pending, self.rng.choice([2, 4, 100]))):
            client.send(f"$JS.API.CONSUMER.MSG.NEXT.{consumer}", b"1", {})
            client.send(client.receive()[1], b"+ACK", {})
            client.receive()
        # Servers remove a job, and write a position, after the confirmation.
        time.sleep(0.15)

    def edit(self) -> None:
        client, name = self._choose(OWN)
        config = client.request(f"STREAM.INFO.{name}")["config"]
        config["description"] = self._unique(OWN)
        if name in LIMITS:
            limit, values = LIMITS[name]
            earlier, config[limit] = config[limit], self.rng.choice(values)
            self.has_disaster |= config[limit] < earlier
            self.log[-1] += f", {limit} {config[limit]}"
        client.request(f"STREAM.UPDATE.{name}", config)

    def create(self) -> None:
        for name in sorted(set(CONFIGS) - set(self.system.names(OWN))):
            self._create(OWN, name)

    def remove(self) -> None:
        client, name = self._choose(OWN, "COPY")
        if sequences := list(self.system.read(OWN)[name].messages):
            body = {"seq": self.rng.choice(sequences), "no_erase": True}
            client.request(f"STREAM.MSG.DELETE.{name}", body)

    def purge(self) -> None:
        client, name = self._choose(OWN, "COPY")
        self.purged |= self.system.read(OWN)[name].payloads
        client.request(f"STREAM.PURGE.{name}", {"keep": self.rng.choice([0, 0, 2])})

    def delete(self) -> None:
        client, name = self._choose(OWN)
        self._spare_copy(name)
        client.request(f"STREAM.DELETE.{name}")

    def recreate(self) -> None:
        client, name = self._choose(OWN)
        self._spare_copy(name)
        client.request(f"STREAM.DELETE.{name}")
        self._create(OWN, name)
        if name != "COPY" and self.rng.random() < 0.7:
            self._publish(OWN, name)

    def forget(self) -> None:
        """Deletes a consumer, and often creates it again."""
        client, name = self._choose(OWN, "COPY")
        client.request(f"CONSUMER.DELETE.{name}.{self._consumer_of(name)}")
        if self.rng.random() < 0.5:
            self._add_consumer(OWN, name)

    def replace_worker(self) -> None:
        """Gives the work queue a consumer with a new name."""
        if "JOBS" in self.system.names(OWN):
            client = self.system.clients[OWN]
            client.request(f"CONSUMER.DELETE.JOBS.{self._consumer_of('JOBS')}")
            self._add_consumer(OWN, "JOBS", self._unique("pull"))

    def transform_copy(self) -> None:
        """Creates the mirror again. It has the same messages, with other subjects."""
        client, prefix = self.system.clients[OWN], self._unique(OWN)
        client.request("STREAM.DELETE.COPY")
        transforms = [{"src": "RING.>", "dest": f"{prefix}.>"}]
        mirror = {"name": "RING", "subject_transforms": transforms}
        config = {"name": "COPY", "description": prefix, "mirror": mirror}
        client.request("STREAM.CREATE.COPY", config)
        self._wait_for_copy(OWN)

    def wipe(self) -> None:
        """As in a cluster, the stream returns empty, with its creation time."""
        _, name = self._choose(OWN)
        self._spare_copy(name)
        self.system.stop()
        stream = self.system.store / "jetstream" / OWN / "streams" / name
        shutil.rmtree(stream / "msgs")
        for state in stream.glob("obs/*/o.dat"):
            state.unlink()
        self.system.start()

    def boot_old_disk(self) -> None:
        """Starts the server on an earlier copy of its disk."""
        if disks := [s for s in self.sources if not s.is_backup]:
            path = self.rng.choice(disks).path
            self.log[-1] += f" {path}"
            self.system.stop()
            shutil.rmtree(self.system.store)
            shutil.copytree(self.system.directory / path, self.system.store)
            self.system.start()

    def back_up(self) -> None:
        account = self.rng.choice([OWN, OWN, OTHER])
        self._wait_for_copy(account)
        path = f"backups/{self._unique(account)}"
        if self.system.call(f"backup account {path}", account).code != 0:
            raise RuntimeError(f"{path} failed")
        states = self.system.read(OWN) if account == OWN else {}
        self._add_source(path, states, is_backup=True)
        if self.rng.random() < 0.3:
            self.log[-1] += ", as by an earlier release"
            for file in (self.system.directory / path).glob("*/lifeboat.json"):
                manifest = json.loads(file.read_text()).items()
                kept = {key: value for key, value in manifest if "origin" not in key}
                file.write_text(json.dumps(kept))

    def copy_disk(self) -> None:
        kills = self.rng.random() < 0.3
        self._wait_for_copy(OWN)
        path = f"disks/{self._unique('disk')}"
        source = self._add_source(path, self.system.read(OWN), is_backup=False)
        source.is_clean = not kills
        self.log[-1] += ", after a kill" if kills else ""
        time.sleep(0.15 if kills else 0)
        self.system.stop(kills=kills)
        shutil.copytree(self.system.store, self.system.directory / path)
        self.system.start()

    def roll_back(self) -> None:
        """Replaces a stream by one of its backups."""
        client, name = self._choose(OWN, "COPY", "RING")
        if backups := [s for s in self.sources if s.is_backup and name in s.states]:
            client.request(f"STREAM.DELETE.{name}")
            path = f"{self.rng.choice(backups).path}/{name}"
            self.log[-1] += f" to {path}"
            if (result := self.system.call(f"restore stream {path}")).code != 0:
                raise RuntimeError(f"{path} is not restored: {result.text}")
