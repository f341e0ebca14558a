"""Pastes commands into a shell that has the stand-in for `nats`."""

import json
import shlex

from lifeboat_tests.paths import ROOT
from lifeboat_tests.support.servers import Result


def pasted(command: str, **variables: str) -> str:
    path = shlex.quote(str(ROOT / "tests/advice/bin"))
    words = [f"{name}={value}" for name, value in variables.items()]
    return f'env PATH={path}:"$PATH" {shlex.join([*words, "sh", "-ec", command])}'


def expect_accepted(result: Result) -> None:
    """Checks the responses of `nats request`, whose exit code says nothing."""
    responses = map(json.loads, result.expect(0).stdout.splitlines())
    # An earlier attempt to remove a server can have succeeded without a response.
    is_removed = "not a member" in result.stdout
    assert is_removed or any("error" not in body for body in responses), result
