//! Operations on backups that need no server: verify, summarize, read, convert, salvage, and extract into the
//! store of a stopped server.

mod abandoned;
mod account;
mod account_part;
mod account_streams;
mod assessment;
mod backup_files;
mod consumers;
mod convert;
mod convert_account;
mod digest;
mod document;
mod durability;
mod edit;
mod error;
mod extract;
mod hasher;
mod info;
mod manifest;
mod messages;
mod nested;
mod notes;
mod of_drill;
mod ownership;
mod packed;
mod replace_messages;
mod resumption;
mod rewrite_source;
mod salvage;
mod source_positions;
mod source_resumption;
mod staging;
mod store_check;
mod store_in_use;
mod syncing_file;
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
