//! Reads from servers what the [model of continuity](lifeboat_model::internal::continuity) asks for. The model decides.

mod inquiry;
mod keys;
pub(crate) mod last_values;
mod live;
mod unreplaced;

pub(crate) use inquiry::{Inquiry, Unread, Verdict, ask_about_history};
pub use live::{concealed, is_same_consumer};
pub(crate) use live::{
    counts_of, digest_of_limits, first_time_ns, full_copies, own_time_ns, sight_consumer,
    sight_stream, workers_of,
};
pub(crate) use unreplaced::Unreplaced;
