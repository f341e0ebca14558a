//! Compares the messages of a copy with those of its upstream, while both exist. One that a restored upstream has overtaken has
//! an equal position again, but not equal messages. A triage and a repeated restore use it.

mod comparison;
mod duty;
mod search;

pub use comparison::{ForkSearch, Readable};
pub use search::Depth;
