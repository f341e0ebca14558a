//! `restore`.

pub(super) mod account;
mod permissions;
pub(super) mod stream;
pub(super) mod system;
pub(super) mod test;
