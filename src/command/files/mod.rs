//! The commands that work on backups and disks without a server.

pub(super) mod cat;
pub(super) mod convert;
pub(super) mod extract;
mod findings;
pub(super) mod info;
pub(super) mod salvage;
mod salvaged_points;
mod verification;
pub(super) mod verify;
