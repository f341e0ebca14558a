//! What a merge is asked for, and what it returns.

use serde_json::{Map, Value};

use super::realign::RealignmentReport;
use super::report::MergeReport;
use crate::backup::family::Family;
use crate::backup::stream_backup::StreamBackup;

#[derive(Debug, Clone)]
pub struct MergeRequest {
    pub stream: String,
    /// That of the restored stream.
    pub config: Map<String, Value>,
    /// If set, the backup adds no message, and its consumer with this name replaces the live one.
    pub only_consumer: Option<String>,
    pub family: Family,
}

pub struct Merged {
    pub backup: StreamBackup,
    /// One for each added stream.
    pub reports: Vec<MergeReport>,
    pub realignment: RealignmentReport,
}

impl MergeRequest {
    pub(super) fn adds_messages(&self) -> bool {
        self.only_consumer.is_none() && !self.family.is_intact
    }
}

impl Merged {
    /// Returns the result for a stream that does not exist.
    pub fn unchanged(backup: StreamBackup) -> Self {
        Self {
            backup,
            reports: Vec::new(),
            realignment: RealignmentReport::default(),
        }
    }
}
