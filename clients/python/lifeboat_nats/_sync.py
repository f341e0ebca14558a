"""A drill for tests without an event loop."""

import asyncio
import contextlib
import functools
import inspect
import os
import threading
from collections.abc import Coroutine, Iterator
from types import TracebackType
from typing import Any, Self

from ._drill import Drill


class SyncDrill:
    """Has the attributes and methods of a `Drill`, without `async` and `await`.

    `with SyncDrill(lifeboat_nats.drill(nodes=1)) as drill:` starts the drill.
    """

    def __init__(self, drill: Drill) -> None:
        self._drill = drill

    def __enter__(self) -> Self:
        __tracebackhide__ = True
        block_on(self._drill.__aenter__())
        return self

    def __exit__(
        self,
        exception_type: type[BaseException] | None,
        exception: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        __tracebackhide__ = True
        block_on(self._drill.__aexit__(exception_type, exception, traceback))

    @contextlib.contextmanager
    def during(self, fault: str) -> Iterator[None]:
        """See `Drill.during`."""
        __tracebackhide__ = True
        self.begin_fault(fault)
        try:
            yield
        except Exception:
            block_on(self._drill._end_fault_after_error())
            raise
        self.end_fault()

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._drill, name)
        if not inspect.iscoroutinefunction(attribute):
            return attribute

        @functools.wraps(attribute)
        def call(*arguments: object, **keywords: object) -> object:
            __tracebackhide__ = True
            return block_on(attribute(*arguments, **keywords))

        return call


def block_on[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Leaves the event loop of the calling thread alone, whether it runs or not."""
    __tracebackhide__ = True
    future = asyncio.run_coroutine_threadsafe(coroutine, background_loop(os.getpid()))
    try:
        return future.result()
    finally:
        future.cancel()


@functools.cache
def background_loop(_process: int) -> asyncio.AbstractEventLoop:
    """A forked process lacks the thread of its parent, and needs its own loop."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="lifeboat", daemon=True).start()
    return loop
