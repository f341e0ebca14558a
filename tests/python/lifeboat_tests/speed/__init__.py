"""The benchmark of all commands. `run` is its program."""
