//! What the commands share that add the messages of a backup to a running stream: `--keep-newer`, `republish`, and the restores
//! of keys and objects. The tally counts their result with the same code. They take every rule about limits and headers from [`lifeboat_model::internal::effects`].

pub(super) mod content;
mod counters;
pub(super) mod filters;
mod identity;
pub(super) mod survivors;
pub(super) mod values;
mod wording;

pub(super) use counters::{Carry, CounterLedger, CounterMessage, CounterRepairs, is_new_stream};
pub(super) use identity::{MAX_MARK_BYTES, MessageId, digest, marked, original_time_ns};
pub(super) use wording::{describe_changes, first_of, model_of, refusal};
