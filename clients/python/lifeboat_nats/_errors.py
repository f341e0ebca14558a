"""The exceptions. Test runners report an `AssertionError` as a failed test."""

from ._results import Result


class Error(Exception):
    """The drill could not start, or a step is invalid or could not run."""

    def __init__(self, message: str, kind: str = "other") -> None:
        super().__init__(message)
        self.kind = kind
        """The kind of the error in the protocol, such as `invalid`."""


class StepFailed(AssertionError):
    """A step ran, and the cluster did not behave as the step expects."""


class DrillFailed(AssertionError):
    """The drill has failed, or is inconclusive. The message has the findings."""

    def __init__(self, result: Result) -> None:
        super().__init__(result)
        self.result = result
