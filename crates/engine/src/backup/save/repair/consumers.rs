//! Repairs the consumers of an archive: those that no server can restore, and those that would skip messages.

use std::path::Path;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{Additions, Remarks, Repair};
use crate::backup::error::Result;
use crate::backup::save::preflight::{SourceState, saved_consumer};
use crate::backup::save::receive::ReceivedArchive;
use lifeboat_archive::internal::offline::SaveReason;
use lifeboat_archive::internal::{ArchiveFormat, Consumer, Scan};
use lifeboat_client::internal::{Connection, ConsumerInfo};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{SubjectPattern, filter_subjects};

/// Writes the archive again if a consumer has to change. Consumers that are left out are also removed from `before`.
pub(crate) async fn repair_consumers(
    connection: &Connection,
    before: &mut SourceState,
    received: &mut ReceivedArchive,
    directory: &Path,
    remarks: &mut Remarks,
) -> Result<()> {
    let mut rejected = Vec::new();
    if StreamConfig::of(&received.config).is_work_queue() {
        rejected = find_rejected(&before.consumers.infos, received.scan.format, remarks);
    }
    (before.consumers.infos).retain(|info| !rejected.contains(&info.name));
    let additions = Additions::new(connection, before.info.name(), directory);
    let mut repair = Repair::new(received, additions)?;
    (repair.consumers).retain(|consumer| !rejected.contains(&consumer.name));
    for info in &before.consumers.infos {
        let mut archived = repair.consumers.iter_mut();
        if let Some(consumer) = archived.find(|consumer| consumer.name == info.name)
            && may_skip(consumer, info, &received.scan)
        {
            consumer.state = as_reported(info).state;
        }
    }
    let (repaired, _) = repair.write(directory).await?;
    received.replace_with(repaired)
}

fn as_reported(info: &ConsumerInfo) -> Consumer {
    saved_consumer(info, SaveReason::NotInArchive).to_consumer(u64::MAX)
}

/// Whether a purge or a limit may have moved a consumer past messages that the archive has. A block archive has the states
/// of consumers from after its messages were read.
fn may_skip(archived: &Consumer, before: &ConsumerInfo, scan: &Scan) -> bool {
    let mut passed = &scan.live & &scan.removed_later;
    passed.remove_range(..=before.ack_floor.stream);
    passed.retain(|sequence| !archived.state.pending.contains_key(&sequence));
    let has_backlog = before.num_pending > 0 || before.num_ack_pending > 0;
    has_backlog && passed.rank(archived.state.delivered.stream) > 0
}

/// Returns the younger one of each two consumers of a work queue whose filters overlap. A cluster rejects such a consumer,
/// but can create it nevertheless. Its restore then fails with the same error, and with it that of the whole queue.
fn find_rejected(
    infos: &[ConsumerInfo],
    format: ArchiveFormat,
    remarks: &mut Remarks,
) -> Vec<String> {
    let infos = infos.iter().filter(|info| !as_reported(info).is_sourcing());
    let mut infos: Vec<&ConsumerInfo> = infos.collect();
    let created =
        |info: &ConsumerInfo| OffsetDateTime::parse(info.created.as_ref()?, &Rfc3339).ok();
    infos.sort_by_cached_key(|info| (info.delivered.consumer == 0, created(info)));
    let (mut accepted, mut rejected) = (Vec::<(&str, Filter<'_>)>::new(), Vec::new());
    for info in infos {
        let own = filters(info);
        let conflicts =
            |other: &Filter<'_>| own.iter().any(|filter| filter.conflicts(other, format));
        let Some((other, _)) = accepted.iter().find(|(_, filter)| conflicts(filter)) else {
            accepted.extend(own.into_iter().map(|filter| (&*info.name, filter)));
            continue;
        };
        let text = format!(
            "consumer {} is left out: its filter overlaps that of {other}, which a work queue does not allow",
            info.name
        );
        match info.delivered.consumer {
            // Its client got an error, and has not used it.
            0 => remarks.notes.add(topics::BACKUP_REMARK, text),
            _ => remarks.missing.add(topics::INCOMPLETE_BACKUP, text),
        }
        rejected.push(info.name.clone());
    }
    rejected
}

struct Filter<'a> {
    text: &'a str,
    pattern: SubjectPattern,
}

impl Filter<'_> {
    /// Some servers that write block archives accept an overlap, unless one filter contains the other.
    fn conflicts(&self, other: &Self, format: ArchiveFormat) -> bool {
        let contains = |outer: &Self, inner: &Self| outer.pattern.matches(inner.text.as_bytes());
        match format {
            ArchiveFormat::Block => contains(self, other) || contains(other, self),
            ArchiveFormat::Message => self.pattern.overlaps(&other.pattern),
        }
    }
}

fn filters(info: &ConsumerInfo) -> Vec<Filter<'_>> {
    let mut texts: Vec<&str> = filter_subjects(&info.config).collect();
    if texts.is_empty() {
        texts.push(">");
    }
    let filters = texts.into_iter().filter_map(|text| {
        let pattern = text.parse().ok()?;
        Some(Filter { text, pattern })
    });
    filters.collect()
}
