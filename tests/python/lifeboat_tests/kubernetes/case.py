"""What a case needs to write and run drills on the test cluster."""

import json
import shutil
import subprocess
import time
from collections.abc import Callable
from typing import Any

from lifeboat_tests.kubernetes.cluster import Cluster
from lifeboat_tests.paths import ROOT

Json = dict[str, Any]
RUN = "lifeboat drill run --runtime kubernetes --kube-context test --no-progress"
STREAM = '{ name = "ORDERS", subjects = ["orders"], replicas = 3, consumers = ["a"] }'


def until(is_met: Callable[[], object], seconds: int = 120) -> None:
    deadline = time.monotonic() + seconds
    while not is_met():
        assert time.monotonic() < deadline, f"not within {seconds} s"
        time.sleep(1)


class Case:
    """Its directory has the chart as `chart`, and the values in `values.yaml`."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.directory = cluster, cluster.shared / name
        shutil.copytree(ROOT / "tests/fixtures/chart", self.directory / "chart")
        self.write("values.yaml", {})
        #: The messages per second of its scenarios.
        self.rate = 100

    def write(self, name: str, content: str | Json) -> None:
        text = content if isinstance(content, str) else json.dumps(content)
        (self.directory / name).write_text(text)

    def run(self, script: str) -> subprocess.CompletedProcess[str]:
        return self.cluster.run(script, self.directory)

    def output(self, script: str) -> str:
        return self.cluster.output(script, self.directory)

    def scenario(self, *steps: str, more: str = "", stream: str = STREAM) -> None:
        """`more` continues the table of the release."""
        tables = "".join(f"[[step]]\n{one}\n" for one in ('run = "2s"', *steps))
        self.write(
            "drill.toml",
            f'name = "case"\nguarantee = "x"\nabout = "x"\nstream = [{stream}]\n'
            'expect = { lost = "nothing", unchecked = "nothing" }\n'
            f"workload = {{ rate = {self.rate} }}\n"
            f'{tables}[kubernetes]\nchart = "chart"\nvalues = ["values.yaml"]\n{more}',
        )

    def drill(self, result: str, file: str = "drill.toml") -> Json:
        """Returns the record of a run with this result."""
        ended = self.run(f"{RUN} {file} --json")
        code = {"pass": 0, "fail": 10, "inconclusive": 11}[result]
        assert ended.returncode == code, f"{file}: {ended.stdout}{ended.stderr}"
        (run,) = json.loads(ended.stdout)["runs"]
        return dict(run) | {"progress": ended.stderr}

    def events(self, run: Json, kind: str) -> list[Json]:
        lines = (self.directory / run["artifacts"] / "history.jsonl").read_text()
        assert '"packed"' not in lines, "the history is too long; lower the rate"
        events = map(json.loads, lines.splitlines())
        return [one for one in events if one.get("event") == kind]

    def acknowledged(self, run: Json) -> set[str]:
        ends = self.events(run, "publish-finished")
        return {one["id"] for one in ends if "acknowledged" in str(one["outcome"])}

    def expect_whole(self, run: Json, replicas: int) -> None:
        """Checks that so many replicas were read, each with all messages."""
        stored: dict[str, set[str]] = {}
        for one in self.events(run, "replica-message"):
            stored.setdefault(one["node"], set()).add(one["message"]["id"])
        acknowledged = self.acknowledged(run)
        assert len(acknowledged) > 100 and len(stored) == replicas, stored.keys()
        assert all(acknowledged <= own for own in stored.values())

    def expect_all_lost(self, run: Json) -> None:
        assert run["lost"] == len(self.acknowledged(run)) > 100, run
