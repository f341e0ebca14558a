"""Runs a command on a terminal, and answers its questions as a person would."""

import asyncio
import contextlib
import os
import pty
import re
import signal
import subprocess
from collections.abc import Iterator

from lifeboat_tests.support.servers import Servers

QUESTION = re.compile(r"\[[\w/]+/n\] $")
SILENCE_SECONDS = 300


class Terminal:
    def __init__(self, servers: Servers, command: str) -> None:
        self.descriptor, slave = pty.openpty()
        self.process = subprocess.Popen(
            ["sh", "-c", f"exec {command}"],
            cwd=servers.directory,
            env=servers.environment(),
            stdin=slave,
            stdout=slave,
            stderr=slave,
            start_new_session=True,
        )
        os.close(slave)
        self.output = ""

    async def read(self) -> str:
        """Returns nothing after the command has ended."""
        loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self.descriptor, is_readable.set)
        try:
            await asyncio.wait_for(is_readable.wait(), SILENCE_SECONDS)
            text = os.read(self.descriptor, 1 << 16).decode(errors="replace")
        except TimeoutError as error:
            raise AssertionError(f"no output after:\n{self.output}") from error
        except OSError:
            text = ""
        finally:
            loop.remove_reader(self.descriptor)
        self.output += text.replace("\r", "")
        assert "secret-" not in self.output, "the output has a password"
        return text

    async def next_question(self) -> str | None:
        """Returns the paragraph that ends with a question, or nothing at the end."""
        start = len(self.output)
        while not QUESTION.search(self.output[start:]):
            if not await self.read():
                return None
        return self.output.rsplit("\n\n", 1)[-1]

    async def wait_for(self, text: str) -> None:
        while text not in self.output:
            assert await self.read(), f"{text!r} not in:\n{self.output}"

    def answer(self, text: str) -> None:
        os.write(self.descriptor, f"{text}\n".encode())

    async def exit_code(self) -> int:
        return await asyncio.to_thread(self.process.wait)

    def kill(self) -> None:
        """Kills the command together with those that it has started."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


@contextlib.contextmanager
def terminal(servers: Servers, command: str) -> Iterator[Terminal]:
    session = Terminal(servers, command)
    try:
        yield session
    finally:
        if session.process.poll() is None:
            session.kill()
        os.close(session.descriptor)
