"""Runs nats-server on loopback, without the harness of Lifeboat."""

import functools
import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack, ExitStack, suppress
from pathlib import Path

from lifeboat_tests.paths import find_lifeboat

VERSION = os.environ.get("LIFEBOAT_SERVER_VERSION", "2.15.1")
START_SECONDS = 30
STOP_SECONDS = 120


@functools.cache
def find_server(version: str = VERSION) -> str:
    """Returns the path of nats-server, and downloads it if necessary."""
    command = [find_lifeboat(), "servers", "fetch", version]
    return subprocess.check_output(command, text=True).strip()


def reserve_port(stack: ExitStack | AsyncExitStack) -> int:
    """Returns a port that no other test gets until the stack closes.

    The socket stays bound and never listens. The kernel then skips the port when it
    picks a free one, but a server can listen on it, also after a restart.
    """
    held = stack.enter_context(socket.socket())
    held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    # On macOS, two sockets can share a port only if their addresses differ.
    held.bind(("", 0))
    return int(held.getsockname()[1])


class Process:
    """A program with a port and a log. It is killed when the stack closes."""

    def __init__(
        self, stack: ExitStack | AsyncExitStack, directory: Path, name: str
    ) -> None:
        self.directory, self.name = directory.absolute(), name
        self.log = self.directory / f"{name}.log"
        self.port = reserve_port(stack)
        self.child: subprocess.Popen[bytes] | None = None
        self.watchdog: subprocess.Popen[bytes] | None = None
        stack.callback(self.kill)

    @property
    def is_running(self) -> bool:
        return self.child is not None and self.child.poll() is None

    def spawn(self, *command: str, **environment: str) -> None:
        assert not self.is_running, f"{self.name} is already running"
        self.kill()
        with self.log.open("ab") as log:
            self.child = subprocess.Popen(
                command,
                cwd=self.directory,
                env=os.environ | environment,
                stdout=log,
                stderr=log,
            )
        # A killed test closes no stack, but the kernel closes this pipe.
        script = f"read -r line; kill -KILL {self.child.pid} 2>/dev/null"
        self.watchdog = subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE)

    def wait_until(self, state: str, is_reached: Callable[[], bool]) -> None:
        """Repeats a probe while it returns false or can not connect."""
        deadline = time.monotonic() + START_SECONDS
        while self.is_running and time.monotonic() < deadline:
            with suppress(OSError):
                if is_reached():
                    return
            time.sleep(0.005)
        cause = f"{START_SECONDS} s have passed" if self.is_running else "it has exited"
        tail = self.log.read_text(errors="replace")[-2000:]
        raise RuntimeError(f"{self.name} is not {state}: {cause}. Its log:\n{tail}")

    def send_signal(self, number: signal.Signals) -> None:
        if self.child:
            self.child.send_signal(number)

    def stop(self) -> None:
        """Shuts the program down cleanly, and waits for its end."""
        self.end(signal.SIGINT)

    def kill(self) -> None:
        self.end(signal.SIGKILL)

    def end(self, number: signal.Signals) -> None:
        if self.child:
            self.child.send_signal(number)
            self.child.wait(STOP_SECONDS)
        if self.watchdog:
            self.watchdog.kill()
            self.watchdog.communicate()
        self.child = self.watchdog = None

    def pause(self) -> None:
        """Waits for the signal too, because a process can respond until it arrives."""

        def is_paused() -> bool:
            assert self.child
            _, status = os.waitpid(self.child.pid, os.WUNTRACED | os.WNOHANG)
            return os.WIFSTOPPED(status)

        self.send_signal(signal.SIGSTOP)
        self.wait_until("paused", is_paused)

    def resume(self) -> None:
        self.send_signal(signal.SIGCONT)


class Server(Process):
    """A nats-server. Its files are NAME.conf and NAME.log, and its port never changes."""

    def __init__(
        self,
        stack: ExitStack | AsyncExitStack,
        directory: Path,
        name: str,
        version: str = VERSION,
    ) -> None:
        super().__init__(stack, directory, name)
        self.binary = find_server(version)
        self.config = self.directory / f"{name}.conf"
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"nats://{self.address}"

    def configure(self, config: Mapping[str, object]) -> None:
        """Writes the configuration. A running server reloads it."""
        self.config.write_text(json.dumps({"listen": self.address, **config}, indent=1))
        self.send_signal(signal.SIGHUP)

    def start(self) -> None:
        """Returns at once, so that the nodes of a cluster start together."""
        self.spawn(self.binary, "-c", str(self.config))

    def wait_until_ready(self) -> None:
        """Waits until the server accepts clients. A cluster may still lack a leader."""

        def sends_info() -> bool:
            with socket.create_connection(("127.0.0.1", self.port), 5) as connection:
                return connection.recv(4096).startswith(b"INFO")

        self.wait_until("ready", sends_info)
