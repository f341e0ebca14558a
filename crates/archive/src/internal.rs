//! What the other crates of Lifeboat use. It can change in any release.

pub use super::block_archive::{HeaderLength, header_lengths, payload_ranges};
pub use super::compression::Compression;
pub use super::consumer::{Consumer, ConsumerState, Pending, is_valid_name};
pub use super::defect::{Defect, DefectKind, Severity};
pub use super::encryption::StoreKeys;
pub use super::error::Result;
pub use super::expiry::{Expiry, TTL_HEADER};
pub(crate) use super::layout::{ACCOUNT_FILE, CONSUMERS_FILE, METADATA_FILE};
pub use super::layout::{ArchiveFormat, BackupLayout, MANIFEST_FILE, RECEIVED_FILE, START_FILE};
pub use super::message_archive::MessageArchiveWriter;
pub use super::read_callback::ReadCallback;
pub use super::stats::MessageTotals;
pub(crate) use super::stats::Stats;
pub use super::stream_state::StreamState;
pub use super::supplement::Supplement;
pub use super::visitor::{StreamMeta, VisitResult, VisitStop};
pub use super::write::{
    Stream, empty_message_archive, empty_tar, write_gzipped, write_message_archive, write_tar,
};
pub(crate) use super::write::{copy_blocks, write_directory};
pub use super::{Archive, ArchiveError, Defects, Level, Message, Scan};

pub mod compat {
    pub use crate::compat::*;
}

pub mod files {
    pub use crate::files::*;
}

pub mod offline {
    pub use crate::offline::internal::*;
}

pub mod protocol {
    pub use crate::protocol::*;
}
