//! Reads from servers what the [model of continuity](lifeboat_model::internal::continuity) asks for. The model decides.

mod inquiry;
mod keys;
pub(crate) mod last_values;
mod live;
mod unreplaced;

pub use inquiry::ask_about_history;
pub(crate) use inquiry::{Inquiry, Unread, Verdict};
pub use live::{concealed, first_time_ns, is_same_consumer, own_time_ns};
pub(crate) use live::{
    counts_of, digest_of_limits, full_copies, sight_consumer, sight_stream, workers_of,
};
pub(crate) use unreplaced::Unreplaced;
