//! Labs: clusters that keep running, and that a user breaks and repairs step by step. A lab is a drill in a background
//! process; other processes send it requests through a socket. Start with [`serve`], and with
//! [`crate::drill::run_lab`], which does the work.

mod client;
mod events;
mod protocol;
mod relocation;
mod runtime_dir;
mod server;
mod status;

pub(crate) use client::{Client, ClientError};
pub(crate) use protocol::{Request, Response};
pub(crate) use relocation::relocate;
pub(crate) use runtime_dir::{RuntimeDir, RuntimeDirError, context_name};
pub(crate) use server::{ServeError, serve};
pub(crate) use status::{LabStatus, StreamStatus};
