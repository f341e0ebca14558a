//! The API of this module, and what else the other crates of Lifeboat use.

pub use super::account::{
    AccountCounts, AccountFiles, AccountRecord, REPLACED_INFIX, StreamRecord, backups_inside,
};
pub use super::account_streams::{AccountStreams, open_streams};
pub use super::assessment::assess_scan;
pub use super::backup_files::Metadata;
pub use super::consumers::{SaveReason, SavedConsumer};
pub use super::disk::abandoned::{lock_directory, remove_abandoned};
pub use super::disk::digest::{DigestWriter, content_digest, message_digest, sha256};
pub use super::disk::staging::{
    RenamedStaging, Staging, commit_directory, remove_unfinished, resumable_path,
};
pub use super::disk::syncing_file::SyncingFile;
pub use super::error::Result;
pub use super::extraction::extract::{ExtractOptions, extract};
pub use super::info::{BackupInfo, inspect};
pub use super::manifest::{BackupMethod, Manifest, mark_lost, mark_replaced, set_saved_config};
pub use super::messages::{MessageFilter, ReadSummary, read_messages};
pub use super::notes::read_notes;
pub use super::of_drill::{find_backup_of_drill, mark_directory_of_drill};
pub use super::resumption::{ResumedConsumer, Resumption, describe_repeated_deliveries};
pub use super::rewrite::convert::convert;
pub use super::rewrite::convert_account::convert_account;
pub use super::rewrite::replace_messages::{replace_messages, write_changed};
pub use super::rewrite::rewrite_source::{
    RewriteOptions, RewriteSource, is_mirror, raise_size_limit,
};
pub use super::salvage::{
    Fork, LostRange, SalvageOptions, SalvageReport, SalvagedStream, SourceSummary, salvage,
};
pub use super::source_positions::{SourcePositions, short_hash};
pub use super::source_resumption::SourceResumption;
pub use super::system::{AccountEntry, ImportedStream, LoginSource, SystemRecord};
pub use super::system_files::{SystemFiles, SystemReport, verify_system};
pub use super::verify::{VerifyReport, VerifyResult, verify};
pub use super::verify_account::{AccountInfo, AccountReport, verify_account};
pub use super::{Assessment, BackupFiles, OfflineError, assess};
