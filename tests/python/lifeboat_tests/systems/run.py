"""Runs one case: `run.py MODULE CASE`. `tests/systems.rs` lists them.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import asyncio
import importlib
import sys
import tempfile
from pathlib import Path

if __name__ == "__main__":
    case = getattr(importlib.import_module(sys.argv[1]), sys.argv[2])
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(asyncio.wait_for(case(Path(directory)), 220))
