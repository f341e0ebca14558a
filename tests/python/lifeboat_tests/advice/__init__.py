"""Follows the advice of messages and pages. `tests/advice/README.md` lists it."""
