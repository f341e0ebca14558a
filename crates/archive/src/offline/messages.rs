//! Reads the messages of a backup, filtered by subject, sequence and time.

use std::ops::RangeInclusive;

use super::assessment::assess;
use super::backup_files::BackupFiles;
use super::error::Result;
use crate::{ArchiveError, ArchiveFormat, Level, Message, ReadCallback, VisitStop};
use lifeboat_model::internal::SubjectPattern;
use lifeboat_model::internal::finding::Findings;

/// Selects messages. The default selects all.
#[derive(Debug, Clone)]
pub struct MessageFilter {
    /// Selects messages whose subject matches one of these patterns. If there are none, all subjects are selected.
    pub subjects: Vec<SubjectPattern>,
    /// Range of stream sequences.
    pub sequences: RangeInclusive<u64>,
    /// Range of times in nanoseconds since 1970.
    pub times_ns: RangeInclusive<i64>,
    /// Maximum number of messages.
    pub limit: u64,
}

impl Default for MessageFilter {
    fn default() -> Self {
        Self {
            subjects: Vec::new(),
            sequences: 0..=u64::MAX,
            times_ns: i64::MIN..=i64::MAX,
            limit: u64::MAX,
        }
    }
}

impl MessageFilter {
    /// Whether a message is selected. The limit is not considered.
    pub fn matches(&self, message: &Message<'_>) -> bool {
        let matches = |pattern: &SubjectPattern| pattern.matches(message.subject);
        self.sequences.contains(&message.sequence)
            && self.times_ns.contains(&message.time_ns)
            && (self.subjects.is_empty() || self.subjects.iter().any(matches))
    }
}

/// The result of [`read_messages`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadSummary {
    /// Number of selected messages.
    pub messages: u64,
    /// Descriptions of what is missing from the backup.
    pub missing: Findings,
}

/// Reads the messages of a backup in order, and passes those that match the filter to `on_message`.
///
/// The archive is read twice, because only its end shows which messages are deleted or missing. Message archives are not
/// checked for missing ones if the filter ends the reading early.
///
/// # Errors
/// Fails at the first damage, after all messages before it were passed on, and when `on_message` fails.
pub fn read_messages(
    backup: &BackupFiles,
    filter: &MessageFilter,
    on_read: Option<&ReadCallback>,
    on_message: &mut dyn FnMut(&Message<'_>) -> std::io::Result<()>,
) -> Result<ReadSummary> {
    let archive = backup.require_archive()?.with_read_callback(on_read);
    // The messages of a message archive are all live, so that they can be passed on at once.
    let format = archive.format();
    if matches!(format, Err(ArchiveError::Unsupported { .. })) {
        // Damaged first bytes look like another format.
        let assessment = assess(backup, Level::Content, on_read)?;
        assessment.defects.check()?;
    }
    let is_block_archive = format? == ArchiveFormat::Block;
    let known = is_block_archive.then(|| assess(backup, Level::Content, on_read));
    let known = known.transpose()?;
    let scan = known.as_ref().and_then(|known| known.scan.as_ref());
    let (mut selected, mut reached_end) = (0, true);
    archive.messages(scan.map(|scan| &scan.live), &mut |message| {
        if message.sequence > *filter.sequences.end() || selected >= filter.limit {
            reached_end = false;
            return Err(VisitStop::EndedEarly);
        }
        if filter.matches(message) {
            on_message(message).map_err(ArchiveError::io("writing a message"))?;
            selected += 1;
        }
        Ok(())
    })?;
    let assessment = match known {
        None if reached_end => Some(assess(backup, Level::Content, on_read)?),
        known => known,
    };
    // Some damage does not interrupt the reading, such as a missing block.
    let checked = assessment
        .as_ref()
        .map(|assessment| assessment.defects.check());
    checked.transpose()?;
    Ok(ReadSummary {
        messages: selected,
        missing: assessment.map_or_else(Findings::default, |assessment| assessment.missing()),
    })
}
