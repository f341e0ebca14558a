//! The decisions of `triage --apply`, without clocks, prompts or processes.
//!
//! The servers come first. Only a new triage shows what a step has done for them, so their steps are followed one plan at a time.
//! Once the servers work, the `agenda` hands all damaged streams to one [`RecoveryPlan`](lifeboat_repair::internal::RecoveryPlan). The `journal`
//! lets the same command continue after an interruption.

mod agenda;
mod journal;

pub use agenda::{Acceptance, PATIENCE, Stage, StreamSources, StreamTask, StreamWork, next_stage};
pub use journal::{Journal, RepairState, StreamRecord};
