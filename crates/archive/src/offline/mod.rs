//! Operations on backups that need no server: verify, summarize, read, convert, salvage, and extract into the
//! store of a stopped server.

mod account;
mod account_part;
mod account_streams;
mod assessment;
mod backup_files;
mod consumers;
mod disk;
mod document;
mod edit;
mod error;
mod extraction;
mod info;
mod manifest;
mod messages;
mod nested;
mod notes;
mod of_drill;
mod packed;
mod resumption;
mod rewrite;
mod salvage;
mod source_positions;
mod source_resumption;
mod store_in_use;
mod system;
mod system_files;
mod unsealed;
mod verify;
mod verify_account;

pub(crate) mod internal;

pub(crate) use internal::*;

pub use assessment::{Assessment, assess};
pub use backup_files::BackupFiles;
pub use error::OfflineError;
