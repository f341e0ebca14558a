"""The cases of `salvage`."""
