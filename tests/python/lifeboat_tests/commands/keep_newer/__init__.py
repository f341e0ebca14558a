"""The cases of `restore --keep-newer`."""
