//! `triage --apply`. It prints nothing and opens nothing: its `host` does.
//!
//! The servers come first. Only a new triage shows what a step has done for them, so `server_steps` follows one plan at a time.
//! Once the servers work, the pure `agenda` hands all damaged streams to one [`RecoveryPlan`](lifeboat_repair::internal::RecoveryPlan).
//! The `journal` lets the same command continue after an interruption.

mod agenda;
mod counts;
mod host;
mod journal;
mod rounds;
mod server_steps;

pub use agenda::{StreamSources, StreamTask, StreamWork};
pub use counts::{Comparison, CountRequest, compare_with_plan, count_restored};
pub use host::{
    Completion, FailedTriage, Host, Notice, Question, RecoveryError, RecoveryOptions, Reply,
};
pub use journal::{Journal, RepairState, StreamRecord};
pub use rounds::{Ending, recover};
