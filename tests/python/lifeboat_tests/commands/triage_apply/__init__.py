"""The cases of `triage --apply`."""
