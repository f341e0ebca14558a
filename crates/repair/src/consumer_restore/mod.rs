//! Restores the definition and the position of one consumer, and leaves its stream alone.

mod execute;
mod placement;
mod plan;
mod reload;
mod target;

pub use plan::{ConsumerAction, ConsumerPlan, ConsumerRequest};
