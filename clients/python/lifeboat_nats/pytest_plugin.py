"""Fixtures that give a test, or a module, a cluster that is checked at its end.

The marker `lifeboat` takes the arguments of `lifeboat_nats.drill`. Unlike that
function, the fixtures accept a test that publishes nothing, or leaves a node down.
"""

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from ._drill import Drill, drill
from ._sync import SyncDrill, block_on

VERSION_FIXTURE = "lifeboat_server_version"
# The reports of the failed tests, on each test and on its module.
FAILURES = "_lifeboat_failures"
# Set on a test that has skipped itself.
SKIPPED = "_lifeboat_skipped"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("lifeboat").addoption(
        "--lifeboat-server",
        action="append",
        default=[],
        metavar="VERSIONS",
        help="Run the tests with a Lifeboat fixture on each of these versions of "
        "nats-server, such as 2.12,2.15",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "lifeboat(**arguments): pass arguments to lifeboat_nats.drill"
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    lists = metafunc.config.getoption("lifeboat_server")
    versions = " ".join(lists).replace(",", " ").split()
    if versions and VERSION_FIXTURE in metafunc.fixturenames:
        metafunc.parametrize(VERSION_FIXTURE, versions, indirect=True, scope="session")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any]:
    report = (yield).get_result()
    if report.skipped:
        setattr(item, SKIPPED, True)
    if report.failed:
        for node in item.listchain():
            getattr(node, FAILURES, []).append(report)


@pytest.fixture(scope="session")
def lifeboat_server_version(request: pytest.FixtureRequest) -> str | None:
    """Each version of `--lifeboat-server`, or `None` without that option."""
    return getattr(request, "param", None)


@pytest.fixture
def lifeboat_drill(
    request: pytest.FixtureRequest, lifeboat_server_version: str | None
) -> Iterator[Drill]:
    """A running drill for this test."""
    __tracebackhide__ = True
    yield from run_drill(request, lifeboat_server_version)


@pytest.fixture(scope="module")
def lifeboat_module_drill(
    request: pytest.FixtureRequest, lifeboat_server_version: str | None
) -> Iterator[Drill]:
    """A running drill that the tests of this module share."""
    __tracebackhide__ = True
    yield from run_drill(request, lifeboat_server_version)


@pytest.fixture
def lifeboat_sync_drill(lifeboat_drill: Drill) -> SyncDrill:
    """`lifeboat_drill` without `await`."""
    return SyncDrill(lifeboat_drill)


@pytest.fixture(scope="module")
def lifeboat_sync_module_drill(lifeboat_module_drill: Drill) -> SyncDrill:
    """`lifeboat_module_drill` without `await`."""
    return SyncDrill(lifeboat_module_drill)


def run_drill(request: pytest.FixtureRequest, version: str | None) -> Iterator[Drill]:
    __tracebackhide__ = True
    failures: list[pytest.TestReport] = []
    setattr(request.node, FAILURES, failures)
    running = drill(**arguments_of(request, version))
    with SyncDrill(running):
        yield running
        if getattr(request.node, SKIPPED, False):
            running._abandon()
            return
        if not failures:
            block_on(running._recover_before_finish())
            return
        text = block_on(running._explain_failure())
        if request.scope == "function" or hasattr(request.config, "workerinput"):
            # pytest shows the output of a teardown beside the failure of its test.
            print(text)
        else:
            failures[0].sections.append(("Lifeboat", text))


def arguments_of(request: pytest.FixtureRequest, version: str | None) -> dict[str, Any]:
    """The marker of a test overrides that of its module."""
    arguments: dict[str, Any] = {"name": request.node.name, "server_version": version}
    for marker in reversed(list(request.node.iter_markers("lifeboat"))):
        if marker.args:
            raise TypeError("the marker `lifeboat` takes keywords, such as `nodes=1`")
        arguments.update(marker.kwargs)
    if not arguments.get("file"):
        arguments["expect"] = {"min_acknowledged": 0, **(arguments.get("expect") or {})}
    return arguments
