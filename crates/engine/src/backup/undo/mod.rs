//! What the commands share that add the messages of a backup to a running stream: `--keep-newer`, `republish`, and the restores
//! of keys and objects. The tally counts their result with the same code. They take every rule about limits and headers from [`lifeboat_model::internal::effects`].

pub(super) mod content;
mod counters;
pub(super) mod filters;
mod identity;
pub(super) mod survivors;
pub(super) mod values;
mod wording;

pub use content::{Content, after, up_to};
pub(super) use counters::CounterRepairs;
pub use counters::{Carry, CounterLedger, CounterMessage, is_new_stream};
pub use filters::Matches;
pub use identity::{MAX_MARK_BYTES, MessageId, digest, marked, original_time_ns};
pub use survivors::{Arrivals, Group};
pub use values::find_fragments;
pub(super) use wording::first_of;
pub use wording::{describe_changes, model_of, refusal};
