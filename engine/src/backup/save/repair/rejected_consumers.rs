//! Leaves out the consumers of a work queue that no server can restore.
//!
//! A cluster of 2.15.1 rejects a consumer whose filter overlaps that of another one, but can create it nevertheless. Its
//! restore then fails with the same error, and with it that of the whole queue.

use std::path::Path;

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{Additions, Remarks, Repair};
use crate::backup::error::Result;
use crate::backup::save::preflight::SourceState;
use crate::backup::save::receive::ReceivedArchive;
use crate::jetstream::{Connection, ConsumerInfo};
use lifeboat_archive::ArchiveFormat;
use lifeboat_archive::model::{SubjectPattern, filter_subjects};

/// Removes the younger one of two overlapping consumers from the archive, and from the consumers to save.
pub(crate) async fn leave_out_rejected_consumers(
    connection: &Connection,
    (before, received): (&mut SourceState, &mut ReceivedArchive),
    directory: &Path,
    remarks: &mut Remarks,
) -> Result<()> {
    if received.config["retention"] != "workqueue" || received.scan.format != ArchiveFormat::Message
    {
        return Ok(());
    }
    let archived = received.scan.consumers.iter();
    let names: Vec<&String> = archived
        .filter(|one| !one.is_sourcing())
        .map(|one| &one.name)
        .collect();
    let infos = before.consumers.infos.iter();
    let mut infos: Vec<&ConsumerInfo> = infos.filter(|info| names.contains(&&info.name)).collect();
    let created =
        |info: &ConsumerInfo| OffsetDateTime::parse(info.created.as_ref()?, &Rfc3339).ok();
    infos.sort_by_key(|info| (info.delivered.consumer == 0, created(info)));
    let (mut accepted, mut rejected) = (Vec::<(&str, Vec<SubjectPattern>)>::new(), Vec::new());
    for info in infos {
        let own = filters(&info.config);
        let overlaps = |other: &SubjectPattern| own.iter().any(|filter| filter.overlaps(other));
        let Some((other, _)) = accepted.iter().find(|(_, all)| all.iter().any(overlaps)) else {
            accepted.push((&info.name, own));
            continue;
        };
        let text = format!(
            "consumer {} is left out: its filter overlaps that of {other}, which a work queue does not allow",
            info.name
        );
        // Its client got an error, and has not used it.
        match info.delivered.consumer {
            0 => remarks.notes.push(text),
            _ => remarks.missing.push(text),
        }
        rejected.push(info.name.clone());
    }
    if rejected.is_empty() {
        return Ok(());
    }
    (before.consumers.infos).retain(|info| !rejected.contains(&info.name));
    let additions = Additions::new(connection, before.info.name(), directory);
    let mut repair = Repair::new(received, additions)?;
    (repair.consumers).retain(|consumer| !rejected.contains(&consumer.name));
    let (repaired, _) = repair.write(directory).await?;
    received.replace_with(repaired)
}

fn filters(config: &Map<String, Value>) -> Vec<SubjectPattern> {
    let mut filters: Vec<&str> = filter_subjects(config).collect();
    if filters.is_empty() {
        filters.push(">");
    }
    filters.into_iter().flat_map(str::parse).collect()
}
