//! A line of a history.

use serde::{Deserialize, Serialize};

use super::event::Event;

/// An event with its time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TimedEvent {
    /// Time in microseconds since the drill started.
    pub at_us: u64,
    /// The event.
    #[serde(flatten)]
    pub event: Event,
}
