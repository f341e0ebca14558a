//! All that is done with the rights of the user's context: namespaces are created and deleted, and volumes are listed.

mod context;
mod namespace;
mod sweep;
mod watchdog;

pub use context::Context;
pub(crate) use context::new_name;
pub(crate) use namespace::Namespace;
pub use sweep::Sweep;
