//! `restore`.

pub(super) mod account;
pub(super) mod stream;
pub(super) mod system;
pub(super) mod test;
