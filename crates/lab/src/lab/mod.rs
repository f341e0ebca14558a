//! Labs: clusters that keep running, and that a user breaks and repairs step by step. A lab is a drill in a background
//! process; other processes send it requests through a socket. Start with [`serve`], and with
//! [`lifeboat_drill::internal::drill::run_lab`], which does the work.

mod client;
mod events;
mod protocol;
mod relocation;
mod runtime_dir;
mod server;
mod status;

pub use client::{Client, ClientError};
pub use protocol::{Request, Response};
pub use relocation::relocate;
pub use runtime_dir::{RuntimeDir, RuntimeDirError, context_name};
pub use server::{ServeError, serve};
pub use status::{LabStatus, StreamStatus};
