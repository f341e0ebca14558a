//! Back up, restore and audit JetStream accounts.
//!
//! - [`jetstream`]: connections and requests to servers. No other module uses `async-nats`.
//! - [`backup`]: backs up and restores streams and accounts.
//! - [`config_files`]: saves and applies the configurations of streams and consumers as files.
//! - [`audit`]: reports what an account would lose if a node failed now.
//! - [`system`]: backs up and restores all accounts of a cluster, with their JWTs.
//! - [`triage`]: says what to do after a failure.

pub mod audit;
pub mod backup;
pub mod config_files;
mod continuity;
mod copies;
mod deprecated;
pub mod jetstream;
mod links;
mod survey;
pub mod system;
pub mod triage;

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
