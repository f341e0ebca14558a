//! The methods and variants of release 1b3dcf3, for the types of this crate.

use lifeboat_archive::renamed;

use crate::checker::RunRecord;
use crate::history::NodeStatus;
use crate::model::{FindingKind, StreamSource, TestResult};

renamed! { FindingKind:
    LostHead => LostPrefix, LostHole => LostMiddle, LostTail => LostSuffix, NotCarriedOut => NotRun,
    OriginHoldsMore => MirrorBehind, ReadWrong => WrongRead, ReplicaLacks => ReplicaIncomplete,
    ReplicasDiffer => ReplicaDivergence, Skipped => Undelivered
}

renamed! { NodeStatus: Silent => Unresponsive }

renamed! { TestResult: Broken => Fail, Held => Pass }

renamed! { RunRecord:
    broken_by => failed_by(self: &Self) -> Vec<FindingKind>;
    verdict => result(self: &Self) -> TestResult;
}

renamed! { StreamSource:
    origins => upstreams(self: &Self) -> &[String];
}
