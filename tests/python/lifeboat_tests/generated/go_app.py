"""Builds the application in `tests/go/app` with the nats.go of Debian."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from lifeboat_tests.paths import ROOT, find_go

GOPATH = Path("/usr/share/gocode")
# The cases share this binary, which is next to their directories.
BINARY = "go-app"


def build(out: Path) -> None:
    if (
        not shutil.which(find_go())
        or not (GOPATH / "src/github.com/nats-io/nats.go").exists()
    ):
        sys.exit("error: Go or nats.go was not found; run `tests/install --all`")
    subprocess.run(
        [find_go(), "build", "-o", str(out.resolve() / BINARY)],
        cwd=ROOT / "tests/go/app",
        env={**os.environ, "GO111MODULE": "off", "GOPATH": str(GOPATH)},
        check=True,
    )
