"""A drill from its start to its result."""

import contextlib
import os
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Literal, Self

from ._errors import DrillFailed, Error, StepFailed
from ._failure import describe, is_failure
from ._items import Item, batches
from ._lab import PROTOCOL, Lab
from ._results import Result, Status, read_result, read_status
from ._steps import Steps
from ._values import FilePath, Json, absolute


def drill(
    *,
    nodes: int | None = None,
    streams: Sequence[Mapping[str, object]] | None = None,
    server_config: FilePath | None = None,
    expect: Mapping[str, object] | None = None,
    scenario: Mapping[str, object] | None = None,
    file: FilePath | None = None,
    server_version: str | None = None,
    server_binary: FilePath | None = None,
    runtime: Literal["process", "container"] | None = None,
    seed: int | None = None,
    artifacts: FilePath | None = None,
    keep_artifacts: bool = False,
    name: str | None = None,
) -> Drill:
    """Describe a drill. `async with` starts it, and checks it at the end.

    :param nodes: Number of nodes, named `n1`, `n2` and so on [default: 3].
    :param streams: Streams to create, each with the fields of `[[stream]]`.
    :param server_config: A nats-server configuration whose limits and timing apply.
    :param expect: Fields of `[expect]`, such as `{"delivery": "exactly-once"}`.
    :param scenario: Other fields of a scenario file, such as `workload`.
    :param file: A scenario file or a built-in drill, instead of all of the above.
    :param server_version: Version of nats-server, such as `"2.14"`. A missing one
        is downloaded [default: `LIFEBOAT_SERVER_VERSION`, or the newest known one].
    :param server_binary: A binary of nats-server [default: `LIFEBOAT_SERVER`].
    :param runtime: How the nodes run [default: `LIFEBOAT_RUNTIME`, or `"process"`].
    :param seed: Seed of all random choices.
    :param artifacts: Parent of the directory of the run [default: `lifeboat-runs`].
    :param keep_artifacts: Keep that directory even if the drill passes.
    :param name: Name of the drill [default: that of the current test of pytest].
    """
    fields: Json = dict(scenario or {})
    cluster = _without_none({"nodes": nodes, "config": absolute(server_config)})
    for table, additions in (("cluster", cluster), ("expect", expect)):
        if additions:
            fields[table] = {**fields.get(table, {}), **additions}
    if isinstance(streams, Mapping):
        raise TypeError("`streams` takes a list, also for a single stream")
    if streams:
        fields["stream"] = [*fields.get("stream", ()), *streams]
    return Drill(
        {
            "protocol": PROTOCOL,
            "name": name or _name_of_test(),
            "scenario": fields,
            "file": file,
            "server_version": server_version,
            "server_binary": server_binary,
            "runtime": runtime,
            "seed": seed,
            "artifacts": artifacts,
            "keep_artifacts": keep_artifacts,
        }
    )


def _without_none(fields: Json) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def _name_of_test() -> str:
    """The variable has a value such as `test_shop.py::test_orders (call)`."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "")
    return test.rpartition(" ")[0].rpartition("::")[2]


class Drill(Steps):
    """A running cluster. Lifeboat records the traffic at its addresses.

    Leaving `async with` calls `finish`. After an exception, it adds the findings and
    the logs to that exception.
    """

    url: str
    """An address with the login. It leads to any running node."""
    urls: list[str]
    """One address for each node, without the login."""
    user: str
    password: str
    system_user: str
    """A user of the system account."""
    system_password: str
    server_version: str
    artifacts: Path
    """The directory with the history and the logs."""

    def __init__(self, start: Json) -> None:
        self._start = start
        self._lab: Lab | None = None
        self._result: Result | None = None
        self._has_steps = False
        self._is_abandoned = False

    async def __aenter__(self) -> Self:
        __tracebackhide__ = True
        if self._lab:
            raise Error("a drill starts only once; call `drill` again", "invalid")
        self._lab = Lab()
        try:
            started = await self._lab.request("start", **self._start)
        except BaseException:
            self._lab.close()
            raise
        self.url = started["url"]
        self.urls = started["urls"]
        self.user = started["user"]
        self.password = started["password"]
        self.system_user = started["system_user"]
        self.system_password = started["system_password"]
        self.server_version = started["server"]
        self.artifacts = Path(started["artifacts"])
        return self

    async def __aexit__(
        self,
        exception_type: type[BaseException] | None,
        exception: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        __tracebackhide__ = True
        try:
            if exception is None and self._result is None and not self._is_abandoned:
                await self.finish()
            elif exception and is_failure(exception) and self._result is None:
                exception.add_note(await self._explain_failure())
        finally:
            self._running().close()

    async def _explain_failure(self) -> str:
        """Finish the drill of a test that has failed. It keeps its artifacts."""
        lab = self._running()
        if lab.is_busy:
            return f"Lifeboat was interrupted in a step; see {self.artifacts}"
        try:
            if self._result is None:
                response = await lab.request("finish", test_failed=True)
                self._result = read_result(response)
        except Error as error:
            return f"Lifeboat could not check the drill: {error}"
        return describe(self._result)

    def _abandon(self) -> None:
        """Leave the drill of a skipped test unchecked."""
        self._is_abandoned = True

    async def _recover_before_finish(self) -> None:
        """Bring back the nodes that a test has left down."""
        if self._has_steps and self._result is None:
            await self.recover()

    @contextlib.asynccontextmanager
    async def during(self, fault: str) -> AsyncIterator[None]:
        """Let one of `FAULTS` or `SERVICE_FAULTS` hit the messages of the block.

        The cluster recovers beside the block, whose end waits for that. The drill is
        inconclusive if the fault meets no traffic.
        """
        __tracebackhide__ = True
        await self.step("begin_fault", {"fault": fault})
        try:
            yield
        except Exception:
            await self._end_fault_after_error()
            raise
        await self.end_fault()

    async def _end_fault_after_error(self) -> None:
        """The test can expect its error, and continue. The result has any other one."""
        with contextlib.suppress(Error, StepFailed):
            if not self._running().is_busy:
                await self.end_fault()

    async def accepted(self, items: Iterable[Item]) -> None:
        """Report the messages that the service has accepted from its callers.

        The others need not be stored. Repeated calls add items.

        :param items: The exact payload of each message, or an ID that it contains.
        """
        __tracebackhide__ = True
        for batch in batches(items):
            await self._running().request("accepted", items=batch)

    async def processed(
        self, items: Iterable[Item], *, consumer: str | None = None
    ) -> None:
        """Report the work that the service has done. Repeated calls add items.

        :param items: The exact payload of a message, or an ID that it contains, for
            each time that its work was done.
        :param consumer: The consumer of this work, if the service has several.
        """
        __tracebackhide__ = True
        for batch in batches(items):
            await self._running().request("processed", items=batch, consumer=consumer)

    async def step(self, name: str, fields: object = None) -> list[str]:
        """Run a step as a scenario file has it: `step("kill", {"node": "n2"})`.

        Returns the nodes that the step has selected or added.
        """
        __tracebackhide__ = True
        self._has_steps = True
        step = {name: {} if fields is None else fields}
        return self._end_step(await self._running().request("step", step=step))

    async def next_step(self) -> list[str]:
        """Run the next step of the scenario. `finish` runs those that are left."""
        __tracebackhide__ = True
        return self._end_step(await self._running().request("next"))

    async def find(self, role: str) -> str:
        """Return the node with a role, such as `"follower of ORDERS"`.

        It waits for an election, for at most 30 seconds.
        """
        __tracebackhide__ = True
        return str((await self._running().request("find", node=role))["node"])

    async def leader(self, stream: str) -> str:
        """Return the node that leads a stream."""
        __tracebackhide__ = True
        return await self.find(f"leader of {stream}")

    async def status(self) -> Status:
        """Return the state of each node, and what it reports of its replicas."""
        return read_status(await self._running().request("status"))

    async def finish(self, *, check: bool = True) -> Result:
        """Stop the servers, read every replica, and check each acknowledged message.

        :param check: Raise `DrillFailed` unless the drill has passed.
        """
        __tracebackhide__ = True
        if self._result is None:
            self._result = read_result(await self._running().request("finish"))
        if check and not self._result.passed:
            raise DrillFailed(self._result)
        return self._result

    @property
    def result(self) -> Result:
        """The result, after `finish` or the end of `async with`."""
        if self._result is None:
            raise Error("the drill has no result before it is finished", "invalid")
        return self._result

    def _running(self) -> Lab:
        if self._lab is None:
            raise Error("the drill has not started; use `async with`", "invalid")
        return self._lab

    def _end_step(self, response: Json) -> list[str]:
        self.urls = response["urls"]
        return list(response["nodes"])
