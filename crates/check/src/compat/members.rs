//! The methods and variants of release 1b3dcf3, for the types of this crate.

use crate::checker::RunRecord;
use crate::history::NodeStatus;
use crate::model::{FindingKind, StreamSource, TestResult};

/// Defines methods that call their replacement, and constants for variants without fields.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed {
    ($type:ty: $($old:ident => $new:ident($($name:ident: $argument:ty),*) -> $result:ty;)*) => {
        #[doc(hidden)]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub fn $old($($name: $argument),*) -> $result {
                Self::$new($($name),*)
            }
        )*}
    };
    ($type:ty: $($old:ident => $new:ident),*) => {
        #[doc(hidden)]
        #[expect(non_upper_case_globals, reason = "they were variants")]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub const $old: Self = Self::$new;
        )*}
    };
}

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
