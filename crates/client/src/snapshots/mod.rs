//! Receives and restores snapshots, and keeps restores apart.

pub(crate) mod name_lock;
pub(crate) mod restore;
pub(crate) mod snapshot;
pub(crate) mod turn;
