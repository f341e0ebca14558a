"""The cases of `audit` and `accept`."""
