//! The history of a NATS JetStream drill, and the checkers that judge it. They need no server.
//!
//! This crate offers no stable API. `lifeboat-drill` exports the types that the result of a drill contains.

pub mod checker;
pub mod history;
pub mod model;

pub mod compat;
pub mod format;
