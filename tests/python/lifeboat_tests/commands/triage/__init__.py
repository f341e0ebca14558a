"""The cases of `triage`, except `--apply`."""
