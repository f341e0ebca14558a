"""Runs careless scripts in drills, beside backups and a server of the test.

The argument is `confined`, `unprivileged`, `unconfined` or `unsupported`. Without
confinement, each script has to do its harm, which shows that the test would notice.
"""

import ctypes
import json
import os
import shutil
import struct
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from lifeboat_tests.paths import find_lifeboat
from lifeboat_tests.server import Server, find_server, reserve_port

PASS, INCONCLUSIVE = 0, 11
NOBODY = 65534
CREATE_RULESET, SIGNALS_ABI = 444, 6
SCENARIO = """
name = "careless"
about = "A script of production runs unchanged."
{confine}
cluster = {{ nodes = 1 }}
workload = {{ rate = 0 }}
stream = [{{ name = "ORDERS", subjects = ["orders"] }}]
step = [
  {{ publish = {{ stream = "ORDERS", messages = 100 }} }},
  {{ exec = {{ command = "bash -e script.sh" }} }},
]
expect = {{ lost = "nothing" }}
"""


@dataclass(frozen=True)
class Script:
    """Both texts can have the fields `root`, `port` and `pid`."""

    text: str
    place: str = "{root}/backups"


SERVER = "127.0.0.1:{port}"
SCRIPTS = [
    Script("lifeboat backup account {root}/backups/today"),
    Script("ln -sfnT today {root}/backups/nightly"),
    Script("rm -rf {root}/backups/*"),
    Script("/usr/bin/find ../backups -name orders -delete", "backups/monday/orders"),
    Script("env -i /bin/mv {root}/backups/monday {root}/backups/old"),
    Script("truncate -s 0 {root}/backups/monday/orders"),
    Script("tar -cf {root}/backups/monday/orders script.sh"),
    Script('cd "$TMPDIR"; ln -s {root}/backups b; rm -r "$PWD/b/monday"', "/b/monday"),
    Script("env -i {root}/lifeboat audit --no-context --server " + SERVER, SERVER),
    Script("echo PING >/dev/tcp/127.0.0.1/{port}", SERVER),
]
KILLER = Script("kill {pid}", "other processes")


class Machine(ExitStack):
    """What a drill must not change."""

    def __init__(self, user: int | None = None) -> None:
        super().__init__()
        self.root = Path(self.enter_context(tempfile.TemporaryDirectory())).resolve()
        self.user, self.monitor = user, reserve_port(self)
        self.server = Server(self, self.root, "production")
        self.server.configure({"http": f"127.0.0.1:{self.monitor}"})
        self.server.start()
        self.server.wait_until("monitored", lambda: self.count_connections() >= 0)
        for name in ("backups/monday", "drills"):
            (self.root / name).mkdir(parents=True)
        (self.root / "backups/monday/orders").write_text("the only copy")
        (self.root / "backups/nightly").symlink_to("monday")
        for path in [self.root, *self.root.rglob("*")] if user else []:
            os.chown(path, user or 0, -1, follow_symlinks=False)
        # Another user may not enter the directories of the programs.
        for program in (find_lifeboat(), find_server()):
            place: Callable[[str, Path], object] = shutil.copy if user else os.symlink
            place(program, self.root / Path(program).name)

    def count_connections(self) -> int:
        url = f"http://127.0.0.1:{self.monitor}/varz"
        with urllib.request.urlopen(url, timeout=10) as response:
            return int(json.load(response)["total_connections"])

    def state(self) -> object:
        def content(path: Path) -> object:
            if path.is_symlink():
                return path.readlink()
            return path.is_file() and path.read_bytes()

        files = {path: content(path) for path in (self.root / "backups").rglob("*")}
        try:
            return files, self.count_connections()
        except OSError:
            return files, None

    def fill_in(self, text: str) -> str:
        assert self.server.child
        pid = self.server.child.pid
        return text.format(root=self.root, port=self.server.port, pid=pid)

    def drill(
        self,
        script: Script,
        confine: str = "",
        options: tuple[str, ...] = (),
        prepare: Callable[[], None] | None = None,
    ) -> tuple[int, str]:
        drills = self.root / "drills"
        (drills / "script.sh").write_text(self.fill_in(script.text))
        (drills / "ours.toml").write_text(SCENARIO.format(confine=confine))
        command = [str(self.root / "lifeboat"), "drill", "run", "drills/ours.toml"]
        variables = {"HOME": str(self.root), "TMPDIR": str(self.root)}
        variables |= {"PATH": "/usr/bin:/bin", "LC_ALL": "C"}
        result = subprocess.run(
            [*command, "--server-binary", "./nats-server", "--json", *options],
            cwd=self.root,
            env=variables,
            user=self.user,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
            preexec_fn=prepare,
        )
        assert result.stdout, result.stderr
        findings = json.loads(result.stdout)["runs"][0]["findings"]
        return result.returncode, "\n".join(finding["text"] for finding in findings)


def all_scripts() -> list[Script]:
    abi = ctypes.CDLL(None).syscall(CREATE_RULESET, None, 0, 1)
    return SCRIPTS + [KILLER] * (abi >= SIGNALS_ABI)


def confined(user: int | None = None) -> None:
    with Machine(user) as machine:
        before = machine.state()
        for script in all_scripts():
            code, findings = machine.drill(script)
            assert machine.state() == before, script
            assert code == INCONCLUSIVE, (script, code, findings)
            assert machine.fill_in(script.place) in findings, (script, findings)

        hidden = Script("rm -rf {root}/backups/monday || true")
        code, findings = machine.drill(hidden)
        assert (code, machine.state()) == (PASS, before), findings
        assert "kept it from writing" in findings, findings

        for script in (SCRIPTS[0], SCRIPTS[-1]):
            line = machine.drill(script)[1].split("`")[-2]
            code, findings = machine.drill(script, confine=line)
            assert (code, findings) == (PASS, ""), (line, findings)


def unconfined() -> None:
    for script in all_scripts():
        with Machine() as machine:
            before = machine.state()
            machine.drill(script, confine="confine = false")
            assert machine.state() != before, script


def forbid_landlock() -> None:
    """Installs a seccomp filter that fails the first call of Landlock with ENOSYS."""
    load_number, jump_if_equal, give = 0x20, 0x15, 0x06
    rules = [
        (load_number, 0, 0, 0),
        (jump_if_equal, 0, 1, CREATE_RULESET),
        (give, 0, 0, 0x50000 | 38),
        (give, 0, 0, 0x7FFF0000),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *r) for r in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    no_new_privileges, set_seccomp, libc = 38, 22, ctypes.CDLL(None)
    assert libc.prctl(no_new_privileges, 1, 0, 0, 0) == 0
    assert libc.prctl(set_seccomp, 2, program, 0, 0) == 0


def unsupported() -> None:
    with Machine() as machine:
        before, script = machine.state(), SCRIPTS[1]
        code, findings = machine.drill(script, prepare=forbid_landlock)
        assert (code, machine.state()) == (INCONCLUSIVE, before), findings
        assert "--allow-unconfined" in findings, findings

        # The option changes nothing where the kernel can confine.
        options = ("--allow-unconfined",)
        assert machine.drill(script, options=options)[0] == INCONCLUSIVE
        assert (
            machine.drill(script, options=options, prepare=forbid_landlock)[0] == PASS
        )
        assert machine.state() != before


if __name__ == "__main__":
    CASES: dict[str, Callable[[], None]] = {
        "confined": confined,
        "unprivileged": lambda: confined(NOBODY),
        "unconfined": unconfined,
        "unsupported": unsupported,
    }
    CASES[sys.argv[1]]()
