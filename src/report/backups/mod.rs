//! Formats backups and repositories, and what was saved to them or restored from them.

pub(super) mod account;
pub(super) mod backup;
pub(super) mod collection;
pub(super) mod events;
pub(super) mod repository;
pub(super) mod restored;
pub(super) mod saved;
pub(super) mod system;
