//! Backs up and restores JetStream streams.
//!
//! - [`jetstream`] connects to servers.
//! - [`backup`] backs up and restores a stream.
//!
//! The API is what the README shows. Other methods of these types can change in any release.

pub mod backup;
mod continuity;
mod copies;
mod links;
mod losses;
#[cfg(feature = "recordings")]
mod recorded_keys;
mod survey;
mod system;

#[doc(hidden)]
pub mod internal;

/// Connections to servers.
pub mod jetstream {
    pub use lifeboat_client::{
        ConnectSettings, Connection, ContextError, KeyFile, Login, RequestError, Tls, read_context,
    };
}

/// Compiles the code in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
