"""Keeps the output of `triage --apply`, with the times at which it was written."""

import asyncio
import select
import time
from collections.abc import Callable
from dataclasses import dataclass

from lifeboat_tests.support.terminal import QUESTION, Terminal

POLL_SECONDS = 0.02


@dataclass(frozen=True)
class Period:
    start: float
    end: float


class Transcript:
    def __init__(self) -> None:
        self.text = ""
        # Where each piece of the text ends, and when the command has written it.
        self.pieces: list[tuple[int, Period]] = []
        self.silent_at = time.time()
        self.on_first_output: Callable[[], None] = lambda: None

    async def next_question(self, session: Terminal) -> str | None:
        """Returns the paragraph that ends with a question, or nothing at the end."""
        start = len(self.text)
        while not QUESTION.search(self.text[start:]):
            await self.wait_for_output(session)
            if not (piece := await session.read()):
                return None
            if not self.text:
                self.on_first_output()
            self.text += piece.replace("\r", "")
            self.pieces.append((len(self.text), Period(self.silent_at, time.time())))
        return session.output.rsplit("\n\n", 1)[-1]

    async def wait_for_output(self, session: Terminal) -> None:
        """Polls, because only an empty terminal proves that a line was written later."""
        poll = select.poll()
        poll.register(session.descriptor, select.POLLIN)
        while True:
            now = time.time()
            if poll.poll(0):
                return
            self.silent_at = now
            await asyncio.sleep(POLL_SECONDS)

    def written_at(self, position: int) -> Period:
        return next(period for end, period in self.pieces if position < end)

    def last_count_of(self, stream: str) -> Period:
        """Returns the time from the line that announces a count to the next line."""
        line = f"counting shop/{stream}\n"
        position = self.text.rfind(line)
        assert position >= 0, f"the output has no line {line!r}"
        following = self.written_at(position + len(line))
        return Period(self.written_at(position).start, following.end)
