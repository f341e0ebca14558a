"""The process of `lifeboat lab up --stdio`."""

import asyncio
import contextlib
import importlib.metadata
import json
import os
import shutil
import subprocess
from concurrent.futures import Future, ThreadPoolExecutor

from ._errors import Error, StepFailed
from ._values import Json, to_json

PROTOCOL = 1
# Containers take some seconds to be removed.
EXIT_SECONDS = 60


def find_program() -> str:
    """Prefers the program of this package to one in the path, which can be older."""
    if named := os.environ.get("LIFEBOAT"):
        return named
    with contextlib.suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files("lifeboat-nats") or ():
            if file.name == "lifeboat" and os.path.isfile(file.locate()):
                return str(file.locate())
    if found := shutil.which("lifeboat"):
        return found
    raise Error(
        "the program `lifeboat` was not found; install the wheel lifeboat-nats, "
        "or name the program in the variable LIFEBOAT",
        "not-started",
    )


class Lab:
    """Sends requests, one at a time.

    A thread does that, so the lab belongs to no event loop, and the response to a
    cancelled request is never taken for that of the next one.
    """

    def __init__(self) -> None:
        program = find_program()
        try:
            # In its own session, it survives a kill of the test's process group, and
            # can still stop the servers. It ends when its input closes.
            self._process = subprocess.Popen(
                [program, "lab", "up", "--stdio"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            raise Error(f"can't run {program}: {error}", "not-started") from error
        self._thread = ThreadPoolExecutor(max_workers=1)
        self._is_closed = False
        self._has_finished = False
        self._last_exchange: Future[Json] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether a request still runs, such as a step that the test has cancelled."""
        return self._last_exchange is not None and not self._last_exchange.done()

    async def request(self, request: str, **fields: object) -> Json:
        __tracebackhide__ = True
        if self._is_closed:
            raise Error("the drill has ended", "invalid")
        line = json.dumps({"request": request, **fields}, default=to_json)
        self._last_exchange = self._thread.submit(self._exchange, line)
        response = await asyncio.wrap_future(self._last_exchange)
        self._has_finished |= response["response"] == "finished"
        if response["response"] != "error":
            return response
        if response["kind"] == "step-failed":
            raise StepFailed(response["message"])
        raise Error(response["message"], response["kind"])

    def close(self) -> None:
        """Returns when the servers are gone. An unfinished drill keeps its logs."""
        self._is_closed = True
        # After its result, the program exits by itself.
        if not self._has_finished:
            self._process.terminate()
        try:
            self._process.wait(EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
        self._thread.shutdown(cancel_futures=True)
        # Closes the pipes, of which the input can have an unsent request.
        with contextlib.suppress(BrokenPipeError), self._process:
            pass

    def _exchange(self, line: str) -> Json:
        requests, responses = self._process.stdin, self._process.stdout
        assert requests and responses
        with contextlib.suppress(BrokenPipeError):
            requests.write(line.encode() + b"\n")
            requests.flush()
        if received := responses.readline():
            response: Json = json.loads(received)
            return response
        code = self._process.wait(EXIT_SECONDS)
        raise Error(
            f"`lifeboat lab up --stdio` exited with code {code}; "
            "its standard error has the reason"
        )
