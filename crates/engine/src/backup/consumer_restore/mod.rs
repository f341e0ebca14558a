//! Restores the definition and the position of one consumer, and leaves its stream alone.

mod execute;
mod plan;

pub use plan::{ConsumerAction, ConsumerPlan, ConsumerRequest};
