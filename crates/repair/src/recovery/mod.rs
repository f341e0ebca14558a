//! Repairs the damaged streams of a system together with their mirrors and sources, by one plan that knows its result.
//!
//! ```text
//! backups, running streams, copies → member → gather → merge → forecast → plan → (the user agrees) → execute
//! ```
//!
//! `member` reads a stream and its backups. `gather` joins those with what only its copies have. The merge of `--keep-newer` then
//! predicts each stream, upstreams first, so that a copy is compared with its upstream as that will be. Planning changes nothing.
//!
//! Each stream is then repaired by an ordinary restore. It merges the gathered backup with the running stream once more, because
//! clients have kept writing.

mod execute;
mod forecast;
mod gap;
mod gather;
mod limits;
mod member;
mod plan;
mod prediction;
mod repair;
mod request;
mod requested;

pub use execute::RecoveryProgress;
pub use forecast::{Change, Forecast};
pub use gap::Bounds;
pub use plan::RecoveryPlan;
pub use request::{LossSource, RecoveryRequest, StreamLoss, SystemStream};
pub use requested::RequestedRestore;
