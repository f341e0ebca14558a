//! What a message does to a stream: whether the server stores it, and which messages leave for it.
//!
//! Every command that adds old messages to a running stream asks this model first. A setting or a header that the model does not
//! know gives [`Unknown`], because a newer server can remove messages for it.
//!
//! ```text
//! configuration → StreamModel ─┐
//! stored messages → Present ───┼→ effect → stored, dropped, rejected or unknown
//! new message → Envelope ──────┘
//! ```
//!
//! Time is not part of it: `Expiry` of lifeboat-archive says when a message expires. Neither is the duplicate window, which only the
//! server knows. `tests/properties/effects.rs` compares the model with real servers.

mod counters;
mod effect;
mod envelope;
mod objects;
mod present;
mod replay;
mod stream_model;
#[cfg(test)]
mod tests;

pub use counters::{CounterHistory, CounterLoss, LostTotal, Reading};
pub use effect::{Effect, Reception, Rejection};
pub use envelope::{Envelope, Rollup};
pub use objects::{ObjectMeta, ObjectPart, split_object_subject};
pub use present::{Amount, Held, Present, Removal};
pub use replay::{Replaced, Replay};
pub use stream_model::{Meaning, StreamModel};

/// Something whose effect the model does not know.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unknown {
    #[error("the effect of the setting {0} is unknown")]
    Setting(String),
    #[error("the effect of the header {} is unknown", .0.escape_debug())]
    Header(String),
}
