"""The fixtures, in suites that pytest runs as a user would."""

from pathlib import Path

import pytest

HEAD = """
import lifeboat_nats, pytest
from lifeboat_tests.client.orders import ORDERS, lose_orders
pytestmark = pytest.mark.lifeboat(nodes=1, streams=[ORDERS])
"""
QUIET_TESTS = """
@pytest.mark.lifeboat(streams=[])
async def test_idle(lifeboat_drill):
    assert (await lifeboat_drill.status()).replicas == {}

@pytest.mark.lifeboat(nodes=3, streams=[{**ORDERS, "replicas": 3}])
def test_node_stays_down(lifeboat_sync_drill):
    assert lifeboat_sync_drill.kill("n2") == "n2"
"""
SHARING_TESTS = """
@pytest.mark.parametrize("total", [1, 2])
def test_shared(lifeboat_sync_module_drill, lifeboat_server_version, total):
    drill = lifeboat_sync_module_drill
    assert drill.server_version == lifeboat_server_version
    drill.publish("ORDERS", 1)
    assert drill.status().replicas == {"ORDERS": {"n1": total}}
"""
LOSING_TEST = """
async def test_loses({fixture}):
    await lose_orders({fixture})
    assert {claim}, "own assertion"
"""
LOSING_BLOCK = """
async def test_loses():
    async with lifeboat_nats.drill(nodes=1, streams=[ORDERS]) as drill:
        await lose_orders(drill)
        pytest.fail("own assertion")
"""
SKIPPED_TEST = """
@pytest.mark.lifeboat(expect={"min_acknowledged": 1})
def test_skipped(lifeboat_sync_drill):
    pytest.skip("not today")
"""
LOSS = "*lacks 200 acknowledged messages*"


@pytest.fixture
def suite(
    monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> pytest.Pytester:
    """pytester replaces the home directory, which has the cache of the servers."""
    home = str(Path.home())
    pytester: pytest.Pytester = request.getfixturevalue("pytester")
    monkeypatch.setenv("HOME", home)
    return pytester


def run(suite: pytest.Pytester, tests: str, *options: str) -> pytest.RunResult:
    suite.makepyfile(test_suite=HEAD + tests)
    return suite.runpytest_subprocess(
        "-p", "lifeboat_nats.pytest_plugin", "--asyncio-mode=auto", *options
    )


def test_idle_test_and_stopped_node_pass(suite: pytest.Pytester) -> None:
    run(suite, QUIET_TESTS).assert_outcomes(passed=2)


def test_skipped_test_is_not_checked(suite: pytest.Pytester) -> None:
    run(suite, SKIPPED_TEST).assert_outcomes(skipped=1)


def test_module_has_one_cluster_for_each_version(suite: pytest.Pytester) -> None:
    result = run(suite, SHARING_TESTS, "--lifeboat-server", "2.12.8,2.15.1")
    result.assert_outcomes(passed=4)


def test_loss_fails_the_suite(suite: pytest.Pytester) -> None:
    result = run(suite, LOSING_TEST.format(fixture="lifeboat_drill", claim=True))
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.stdout.fnmatch_lines([LOSS])


@pytest.mark.parametrize(
    "tests",
    [
        LOSING_BLOCK,
        LOSING_TEST.format(fixture="lifeboat_drill", claim=False),
        LOSING_TEST.format(fixture="lifeboat_module_drill", claim=False),
    ],
    ids=["block", "function", "module"],
)
def test_own_failure_shows_findings_and_logs(
    suite: pytest.Pytester, tests: str
) -> None:
    result = run(suite, tests)
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["E*own assertion", LOSS, "*log: *n1*"])
