"""Runs one case: `python -m lifeboat_tests.commands.run restore.room CASE`.

The variable LIFEBOAT names the binary, and LIFEBOAT_SERVER_VERSION the server.
"""

import asyncio
import importlib
import sys
import tempfile
from pathlib import Path

if __name__ == "__main__":
    module = importlib.import_module(f"lifeboat_tests.commands.{sys.argv[1]}")
    case = getattr(module, sys.argv[2])
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(asyncio.wait_for(case(Path(directory)), 220))
