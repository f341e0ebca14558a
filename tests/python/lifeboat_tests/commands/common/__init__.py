"""The cases of what all commands share: connections, names and input."""
