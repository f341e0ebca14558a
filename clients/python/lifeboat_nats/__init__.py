"""Recovery drills for NATS JetStream in Python tests.

`drill` starts a real cluster. The test publishes with its own client, and breaks the
cluster. At the end, Lifeboat reads every replica, and checks each acknowledged message.
"""

from ._drill import Drill, drill
from ._errors import DrillFailed, Error, StepFailed
from ._results import Finding, Result, Status
from ._steps import FAULTS, SERVICE_FAULTS
from ._sync import SyncDrill

__all__ = [
    "FAULTS",
    "SERVICE_FAULTS",
    "Drill",
    "DrillFailed",
    "Error",
    "Finding",
    "Result",
    "Status",
    "StepFailed",
    "SyncDrill",
    "drill",
]
