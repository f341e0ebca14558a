"""The cases of `drill`."""
