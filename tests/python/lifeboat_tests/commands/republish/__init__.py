"""The cases of `republish`."""
