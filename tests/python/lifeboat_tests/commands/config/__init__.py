"""The cases of `config`."""
