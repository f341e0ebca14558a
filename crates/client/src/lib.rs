//! Lifeboat's connections to NATS servers, and every request that it sends to them.
//!
//! Its API is what lifeboat-engine has in its module `jetstream`. Other methods of these types can change in any release.

mod error;
mod servers;
mod setup;
mod snapshots;
mod streams;
mod transport;

#[doc(hidden)]
pub mod internal;

pub use error::RequestError;
pub use setup::context::{ContextError, read_context};
pub use setup::login::{KeyFile, Login};
pub use setup::settings::ConnectSettings;
pub use setup::tls::Tls;
pub use transport::connection::Connection;
