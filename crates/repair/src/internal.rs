//! What the other crates of Lifeboat use. It can change in any release.

pub use super::consumer_restore::{ConsumerAction, ConsumerPlan, ConsumerRequest};
pub use super::recovery::{
    Bounds, Change, Forecast, LossSource, RecoveryPlan, RecoveryProgress, RecoveryRequest,
    RequestedRestore, StreamLoss, SystemStream,
};
pub use super::republish::{
    BucketKind, RepublishOptions, RepublishSummary, Undo, ValueCounts, republish,
};
pub use super::tally::{
    AccountTally, Beginning, Count, Lack, Relatives, Republication, SavedSource, SourceKind, Tally,
    TallyRequest,
};
