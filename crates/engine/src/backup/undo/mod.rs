//! What the commands share that add the messages of a backup to a running stream: `--keep-newer`, `republish`, and the restores
//! of keys and objects. They take every rule about limits and headers from [`lifeboat_archive::model::effects`].

mod counters;
mod identity;
mod replay;
mod wording;

pub(super) use counters::{Carry, CounterLedger, CounterMessage, CounterRepairs, is_new_stream};
pub(super) use identity::{MessageId, digest, marked, original_time_ns};
pub(super) use replay::{Replaced, Replay};
pub(super) use wording::{describe_changes, first_of, model_of, refusal};
