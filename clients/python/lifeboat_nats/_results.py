"""What a drill reports."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from ._values import Json

Verdict = Literal["pass", "fail", "inconclusive"]


@dataclass(frozen=True)
class Finding:
    """A violated expectation, or something that could not be checked."""

    kind: str
    result: Verdict
    text: str


@dataclass(frozen=True)
class Result:
    """The result of a drill. `str` gives the text of the command line."""

    passed: bool
    """Whether it has passed, or ended with a known failure of its scenario."""
    result: Verdict
    acknowledged: int
    lost: int
    findings: list[Finding]
    artifacts: Path
    """Exists if the drill has not passed, or with `keep_artifacts`."""
    text: str = field(repr=False)
    json: Json = field(repr=False)
    """The whole run, as in `lifeboat drill run --json`."""

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class Status:
    """What the servers report now."""

    nodes: dict[str, str]
    """The state of each node: `running`, `unresponsive`, `paused` or `stopped`."""
    replicas: dict[str, dict[str, int]]
    """For each stream, the number of messages on each node that responds."""
    planned: list[str]
    """The steps of the scenario that have not run yet."""


def read_result(response: Json) -> Result:
    run = response["run"]
    return Result(
        passed=response["passed"],
        result=run["result"],
        acknowledged=run["acknowledged"],
        lost=run["lost"],
        findings=[
            Finding(finding["kind"], finding["result"], finding["text"])
            for finding in run["findings"]
        ],
        artifacts=Path(run["artifacts"]),
        text=response["text"],
        json=run,
    )


def read_status(response: Json) -> Status:
    return Status(
        nodes={node["node"]: node["state"] for node in response["nodes"]},
        replicas={
            stream["stream"]: {
                replica["node"]: replica["messages"] for replica in stream["replicas"]
            }
            for stream in response["streams"]
        },
        planned=response["planned"],
    )
