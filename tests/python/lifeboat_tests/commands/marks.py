"""Marks of cases. `tests/commands/discovery.rs` reads them from the source."""


def slow[Case](case: Case) -> Case:
    """Takes a case out of the quick tier."""
    return case


def linux_only[Case](case: Case) -> Case:
    """Leaves a case out on other systems."""
    return case
