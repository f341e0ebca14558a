//! What the servers have reported of a stream, for the comparison with its backups.

use super::backups::Backup;
use crate::continuity::first_time_ns;
use lifeboat_client::internal::{ConsumerInfo, StreamInfo};
use lifeboat_model::internal::continuity::{LastCopied, Mark, UpstreamStart};
use lifeboat_model::internal::parse_time_ns;

#[derive(Debug, Clone, Copy)]
pub struct RunningStream<'a> {
    pub name: &'a str,
    /// Not set without a response.
    pub info: Option<&'a StreamInfo>,
    pub consumers: &'a [ConsumerInfo],
    pub unresponsive_consumers: &'a [String],
}

impl RunningStream<'_> {
    /// Whether its state alone shows that a backup is not of it.
    pub fn contradicts(self, backup: &Backup) -> bool {
        let is_shorter = |info: &StreamInfo| info.state.last_seq < backup.last_sequence;
        self.info.is_some_and(is_shorter) || self.is_successor_of(backup)
    }

    /// Whether it was created after the backup, and not restored from it: then its first message is older.
    pub fn is_successor_of(self, backup: &Backup) -> bool {
        let Some(info) = self.info else {
            return false;
        };
        let start = UpstreamStart {
            created_ns: info.created.as_deref().and_then(parse_time_ns),
            first: first_time_ns(info).map(|time_ns| Mark::new(info.state.first_seq, time_ns)),
        };
        // A backup relates to its stream as a mirror does to its upstream.
        let taken_ns = backup.taken_at.unix_timestamp_nanos().try_into().ok();
        LastCopied::at(backup.last_sequence, taken_ns).predates(start)
    }
}
