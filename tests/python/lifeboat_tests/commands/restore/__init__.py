"""The cases of `restore`, except `--keep-newer`."""
