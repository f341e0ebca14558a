"""Runs one case: `python -m lifeboat_tests.advice.run MODULE CASE VERSION`."""

import asyncio
import importlib
import sys
import tempfile
from pathlib import Path

if __name__ == "__main__":
    module, name, version = sys.argv[1:]
    case = getattr(importlib.import_module(f"lifeboat_tests.advice.{module}"), name)
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(asyncio.wait_for(case(Path(directory), version), 220))
