//! `--every`: adds points until the command is interrupted, and says why if it can't.

mod account;
mod link;
mod listener;
mod scout;
mod service;
mod system;

pub(super) use link::Link;
pub(super) use listener::Listener;
pub(super) use service::{Continuous, LastRound};
