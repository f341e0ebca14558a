"""The locations of the repository and of the program under test."""

import os
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def find_lifeboat() -> str:
    """Returns the absolute path of the binary that LIFEBOAT names."""
    name = os.environ.get("LIFEBOAT", str(ROOT / "target/debug/lifeboat"))
    found = shutil.which(name)
    if not found:
        sys.exit(f"error: {name} was not found; set LIFEBOAT to the path of the binary")
    return os.path.abspath(found)


def find_go() -> str:
    """Prefers the Go of `tests/install`, because the one in the path can be older."""
    installed = ROOT / "target/tools/bin/go"
    return str(installed) if installed.exists() else "go"
