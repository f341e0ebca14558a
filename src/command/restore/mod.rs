//! `restore`.

pub(super) mod account;
pub(super) mod consumer;
mod family;
mod permissions;
pub(super) mod stream;
pub(super) mod system;
pub(super) mod test;
pub(super) mod values;
