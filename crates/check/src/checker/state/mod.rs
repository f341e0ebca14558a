//! The model of a drill's streams and consumers: what each has to contain, whichever client wrote or read it.
//!
//! It is computed once from the index. All checks and metrics read it. The messages and deliveries of all clients have one
//! kind of key, so the workload and the applications share their rules.
//!
//! Two rules exist in several places, which have to change together. `absence`, `copy_limits` and `moments` each model
//! retention. `absence`, `witnesses` and `lost_copies` in `checks::removed` each decide that a message is lost, but the
//! coverage, the list of losses and the recovery point see only the decision of `absence`.

mod absence;
mod blind_spots;
mod consumers;
mod copy_limits;
mod deletions;
mod deliveries;
mod identity;
mod lives;
mod moments;
mod others;
mod reason;
mod recoveries;
mod repeats;
mod restarts;
mod results;
mod size_limit;
mod stream;
mod witnesses;

pub(crate) use consumers::Consumer;
pub(crate) use copy_limits::CopyLimits;
pub(crate) use lives::{ExpectedState, Write};
pub(crate) use moments::END;
pub use reason::Reason;
pub(crate) use recoveries::EarlierRecovery;
pub(crate) use repeats::Repeat;
pub use stream::Model;
pub(crate) use stream::StreamCheck;
