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

pub use abandoned::{lock_directory, remove_abandoned};
pub use account::{
    AccountCounts, AccountFiles, AccountRecord, REPLACED_INFIX, StreamRecord, backups_inside,
};
pub use account_streams::{AccountStreams, open_streams};
#[doc(hidden)]
pub use assessment::Assessment;
pub use assessment::{assess, assess_scan};
pub use backup_files::{BackupFiles, Metadata};
pub use consumers::{SaveReason, SavedConsumer};
pub use convert::convert;
pub use convert_account::{AccountConversion, convert_account};
pub use digest::{DigestWriter, content_digest, message_digest, sha256};
pub use durability::{PARTIAL_PREFIX, is_scratch};
pub use error::{OfflineError, Result};
pub use extract::{ExtractOptions, ExtractSummary, extract};
pub use info::{BackupInfo, inspect};
pub use manifest::{
    ArchiveFacts, BackupMethod, Manifest, SourceArchive, mark_replaced, set_saved_config,
};
pub use messages::{MessageFilter, ReadSummary, read_messages};
pub use notes::read_notes;
pub use of_drill::{find_backup_of_drill, mark_directory_of_drill};
pub use replace_messages::replace_messages;
pub use resumption::{ResumedConsumer, Resumption, describe_repeated_deliveries};
pub use rewrite_source::{RewriteOptions, RewriteSource, is_mirror, raise_size_limit};
pub use salvage::{
    Fork, LostRange, SalvageOptions, SalvageReport, SalvagedStream, SourceSummary, salvage,
};
pub use source_positions::{SourcePositions, short_hash};
pub use source_resumption::SourceResumption;
pub use staging::{
    RenamedStaging, Staging, SyncedStaging, commit_directory, remove_unfinished, resumable_path,
};
pub use syncing_file::SyncingFile;
pub use system::{AccountEntry, ImportedStream, LoginSource, SystemRecord};
pub use system_files::{SystemFiles, SystemReport, verify_system};
pub use verify::{ArchiveSummary, VerifyReport, VerifyResult, verify};
pub use verify_account::{
    AccountInfo, AccountReport, StreamSummary, inspect_account, verify_account,
};
