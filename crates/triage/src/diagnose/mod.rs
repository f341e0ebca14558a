//! Judges each stream of a situation, and reduces all that to an outage. It is pure.

pub(crate) mod accidents;
pub(crate) mod assessment;
pub(crate) mod cases;
mod doubts;
pub(crate) mod fullness;
pub(crate) mod gaps;
mod history;
pub(crate) mod links;
pub(crate) mod stream;
mod unstarted;
