//! The decisions of `triage --apply`, as a state machine without clocks, prompts or processes.
//!
//! [`Recovery::next`] takes what has happened, and returns what to do. It follows the steps that a triage would print, until the
//! system is healthy. Then a tally decides whether the recovery is complete. Only the user accepts a loss.
//!
//! ```text
//! examine ─┬→ plan: ask, allow, perform, pause ─→ examine
//!          └→ healthy: count ─┬→ end
//!                             └→ something is missing: remedy, accept or stop
//! ```

mod counting;
mod journal;
mod machine;
mod plan;
mod protocol;
mod settlement;
#[cfg(test)]
mod tests;

pub use journal::{Journal, Remedy, StreamRecord};
pub use machine::Recovery;
pub use protocol::{Completion, Counts, Ending, Event, Notice, Order, Reply};
pub use settlement::remedy_for;
