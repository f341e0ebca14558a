//! The history of a NATS JetStream drill, and the checkers that judge it. They need no server.
//!
//! Items that this documentation does not show serve the other crates of Lifeboat, and can change in any release.

pub mod checker;
mod deprecated;
pub mod history;
pub mod model;

#[doc(hidden)]
pub mod compat;
#[doc(hidden)]
pub mod format;
