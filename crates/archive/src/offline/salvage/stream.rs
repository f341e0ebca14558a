//! Salvages one stream: from its sources to its new backup.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;

use time::OffsetDateTime;

use super::super::backup_files::BackupFiles;
use super::super::consumers::SavedConsumer;
use super::super::error::Result;
use super::super::manifest::{Manifest, SalvageRecord};
use super::super::resumption::describe_repeated_deliveries;
use super::accounts::UNKNOWN_ACCOUNT;
use super::config::ChosenConfig;
use super::consumers::Consumers;
use super::forks::reconcile;
use super::options::SalvageOptions;
use super::plan::{Consumed, Plan};
use super::purges::can_revive_purged_messages;
use super::reading::survey;
use super::report::{LostRange, SalvagedStream};
use super::source::Source;
use super::survey::{Survey, measure_progress};
use super::unsupported;
use crate::block_archive::MAX_RECORD_BYTES;
use crate::offline::disk::staging::Staging;
use crate::offline::rewrite::rewrite_source::{RewriteSource, is_mirror, new_state};
use crate::{ArchiveFormat, BackupLayout, Consumer, ReadCallback, Scan, StreamMeta};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{Origin, RemovalRules, Sequences, count, time_text};

/// The lost ranges that get a sentence of their own.
const DESCRIBED_RANGES: usize = 100;
const AMBIGUOUS: &str = "has different lengths in the sources, so the saved one may be wrong";
const NO_FILES: &str = "its backup has no archive, or was interrupted before it";
const NO_KNOWN_FORMAT: &str = "no source has a format that this release can read";
const NO_CONFIG: &str = "no source has its intact configuration; pass one with --config";

/// Fills in the report of a stream, and writes its backup to `target`. Returns the manifest.
pub(super) fn salvage_stream(
    report: &mut SalvagedStream,
    sources: Vec<Source>,
    target: Option<&Path>,
    options: &SalvageOptions,
    on_read: Option<&ReadCallback>,
) -> Result<Option<Manifest>> {
    let mut surveys = Vec::new();
    for source in sources {
        surveys.push(survey(source, on_read)?);
    }
    report.sources = surveys.iter().map(Survey::summary).collect();
    let is_later = |survey: &Survey| survey.source.later_format.is_some();
    if surveys.iter().all(is_later) {
        unsupported::add_findings(report, &surveys);
        report.error = Some(NO_KNOWN_FORMAT.to_owned());
        return Ok(None);
    }
    let offered: Vec<_> = surveys.iter().map(Survey::live).collect();
    let agreement = reconcile(&mut surveys)?;
    if let Some(fork) = agreement.fork {
        report.error = Some(format!("{fork}; choose one with --prefer"));
        report.fork = Some(fork);
        return Ok(None);
    }
    measure_progress(&mut surveys);
    let mut newest: Vec<_> = surveys.iter().collect();
    newest.sort_by_key(|survey| Reverse((survey.age(), survey.source.is_store)));
    let Some(config) = ChosenConfig::find(&report.stream, &newest, options) else {
        report.error = Some(explain_missing_config(&newest).to_owned());
        return Ok(None);
    };
    let meta = &config.meta;
    let mut consumers = Consumers::of(&newest, &meta.config);
    let consumed = Consumed {
        reached: consumers.reached,
        completed: consumers.completed(&RemovalRules::of(&meta.config).limits),
    };
    let mut plan = Plan::new(&surveys, meta, config.is_newest(), consumed)?;
    if is_mirror(&meta.config) && !plan.live.is_empty() {
        // A mirror copies its lost end again.
        plan.last_sequence = plan.live.max().unwrap_or(0);
    }
    for consumer in &mut consumers.all {
        consumer.reset_to_end(plan.last_sequence);
    }
    let unsaved = plan.lost.iter().cloned();
    (report.unsupported, report.lost) =
        unsaved.partition(|range| unsupported::is_unsupported(range, &surveys));
    add_losses(report, &(agreement.ambiguous & &plan.live));
    unsupported::add_findings(report, &surveys);
    report
        .findings
        .add_all(topics::SALVAGE_REMARK, agreement.notes);
    report.findings.extend(consumers.findings);
    report.consumers = consumers.all.len();
    add_plan(report, &plan);
    add_unsaved(report, offered, &surveys, &agreement.losers);
    config.describe(report, &plan);
    add_ends(
        report,
        &newest,
        can_revive_purged_messages(&plan, &meta.config),
    );
    let record = SalvageRecord {
        account: Some(report.account.clone()).filter(|account| account != UNKNOWN_ACCOUNT),
        lost_sequences: (plan
            .lost
            .iter()
            .map(|one| (one.first_sequence, one.last_sequence)))
        .collect(),
        lost_consumers: consumers.lost,
        lost_positions: consumers.lost_positions,
        is_exact: false,
    };
    let (source, format) = rewrite_source(plan, config.meta, consumers.all);
    let (scan, saved) = (&source.scan, &consumers.reports);
    let repeats = describe_repeated_deliveries(&source.archive, scan, &source.meta.config, saved);
    report
        .findings
        .extend(repeats?.under(topics::SALVAGE_REMARK));
    let written = target.map(|target| {
        let content = Content {
            source: &source,
            saved,
            format,
        };
        write(report, record, &content, &newest, target, on_read)
    });
    written.transpose()
}

fn explain_missing_config<'a>(surveys: &[&'a Survey]) -> &'a str {
    let unread = surveys.iter().find_map(|one| one.source.unread.as_deref());
    match surveys.iter().any(|survey| survey.archive.is_some()) {
        true => NO_CONFIG,
        false => unread.unwrap_or(NO_FILES),
    }
}

fn rewrite_source(
    plan: Plan,
    meta: StreamMeta,
    consumers: Vec<Consumer>,
) -> (RewriteSource, ArchiveFormat) {
    let is_in_memory = StreamConfig::of(&meta.config).is_in_memory();
    let format = match is_in_memory || plan.largest > MAX_RECORD_BYTES as u64 {
        true => ArchiveFormat::Message,
        false => ArchiveFormat::Block,
    };
    let scan = Scan {
        live: plan.live,
        last_sequence: plan.last_sequence,
        indexed_sequence: plan.last_sequence,
        consumers,
        ..Scan::default()
    };
    let source = RewriteSource {
        state: new_state(&BackupFiles::default(), &scan, plan.totals),
        archive: plan.archive,
        scan,
        sums: plan.totals,
        meta,
        made_at_ns: i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos()).unwrap_or(0),
    };
    (source, format)
}

fn describe(lost: &[LostRange]) -> Vec<String> {
    let (described, rest) = lost.split_at(lost.len().min(DESCRIBED_RANGES));
    let rest = rest.iter().map(LostRange::sequences);
    let rest = Some(rest.collect::<Vec<_>>().join(", ")).filter(|rest| !rest.is_empty());
    let rest = rest.map(|rest| format!("these sequences are lost too: {rest}"));
    described
        .iter()
        .map(ToString::to_string)
        .chain(rest)
        .collect()
}

fn add_losses(report: &mut SalvagedStream, ambiguous: &Sequences) {
    report
        .findings
        .add_all(topics::NOT_SALVAGED, describe(&report.lost));
    for sequence in ambiguous.iter().take(DESCRIBED_RANGES) {
        let text = format!("the subject of sequence {sequence} {AMBIGUOUS}");
        report.add(topics::NOT_SALVAGED, text);
    }
}

fn add_plan(report: &mut SalvagedStream, plan: &Plan) {
    report.messages = plan.live.len();
    (report.first_sequence, report.last_sequence) =
        (plan.live.min().unwrap_or(0), plan.live.max().unwrap_or(0));
    (report.deleted, report.possibly_revived) = (plan.deleted, plan.possibly_revived);
    if plan.deleted > 0 {
        let messages = count(plan.deleted, "message");
        let text = format!(
            "another source proves the deletion of {messages}; to keep those, salvage without it"
        );
        report.add(topics::SALVAGE_REMARK, text);
    }
    if plan.possibly_revived > 0 {
        let messages = count(plan.possibly_revived, "saved message");
        report.add(
            topics::SALVAGE_REMARK,
            format!("up to {messages} may have been deleted; no source proves it"),
        );
    }
}

/// Accounts for the messages that each source has `offered` before the forks were decided.
fn add_unsaved(
    report: &mut SalvagedStream,
    offered: Vec<Sequences>,
    surveys: &[Survey],
    losers: &BTreeSet<usize>,
) {
    let mut agreed = Sequences::new();
    for (number, (offered, survey)) in offered.into_iter().zip(surveys).enumerate() {
        let live = survey.live();
        if losers.contains(&number) {
            report.sources[number].left_out = offered - &live;
        }
        agreed |= live;
    }
    report.replaced = (agreed.len()).saturating_sub(report.messages + report.deleted);
}

/// Describes what the sources do not show about the end of the stream, and what the newest one lacked already.
fn add_ends(report: &mut SalvagedStream, newest: &[&Survey], can_revive: bool) {
    for survey in newest {
        if let Some(set_back) = survey.set_back {
            let text = set_back.describe(survey.source.path.display());
            let topic = if set_back.has_later {
                topics::NOT_SALVAGED
            } else {
                topics::SALVAGE_REMARK
            };
            report.add(topic, text);
        }
    }
    let Some(first) = newest.first() else {
        return;
    };
    if let (Some(manifest), None) = (&first.source.backup.manifest, &first.source.earlier) {
        let lacked = manifest
            .missing
            .iter()
            .filter(|_| newest.get(1).is_none_or(|next| next.last < first.last));
        report.findings.add_all(
            topics::NOT_SALVAGED,
            lacked.map(|text| format!("{} was incomplete: {text}", first.source.path.display())),
        );
    }
    let stores: Vec<_> = newest
        .iter()
        .filter(|survey| survey.source.is_store)
        .collect();
    let Some(store) = stores.first() else {
        return;
    };
    let is_exact = (stores.iter()).any(|one| one.is_exact && one.age() == store.age());
    if store.last < first.last {
        let text = format!(
            "the disks end at sequence {}, before the backup does: they are older, or the stream has lost its end or was \
             created again",
            store.last
        );
        let topic = if is_exact {
            topics::SALVAGE_REMARK
        } else {
            topics::NOT_SALVAGED
        };
        report.add(topic, text);
    } else if !is_exact && can_revive {
        let text = "no disk has a current index, so messages that the stream had purged can be among the saved ones";
        report.add(topics::OUTDATED_INDEX, text);
    } else if !is_exact && !store.has_unread_index {
        let text = "no disk has a current index, as after a crash; the result ends with the last message that reached a disk";
        report.add(topics::SALVAGE_REMARK, text);
    }
}

/// What the new backup contains.
struct Content<'a> {
    source: &'a RewriteSource,
    saved: &'a [SavedConsumer],
    format: ArchiveFormat,
}

fn write(
    report: &SalvagedStream,
    record: SalvageRecord,
    content: &Content<'_>,
    newest: &[&Survey],
    target: &Path,
    on_read: Option<&ReadCallback>,
) -> Result<Manifest> {
    let Content {
        source,
        saved,
        format,
    } = *content;
    let staging = Staging::create(target)?;
    let path = BackupLayout::at(staging.path()).archive(format);
    let (scan, archive_sha256, archive_bytes) = source.write_file(format, &path, on_read)?;
    let mut backups = newest.iter().map(|survey| &survey.source.backup);
    let sealed = backups.find_map(|backup| Some((backup, backup.manifest.as_ref()?)));
    // The stream has copied more since an older backup.
    let current = sealed.filter(|(_, manifest)| manifest.last_sequence >= scan.last_sequence);
    if let Some(positions) = current.and_then(|(backup, _)| backup.source_positions().ok()) {
        positions.write(&staging)?;
    }
    // The backup is as old as its content.
    let stored_at = source
        .sums
        .last_time_ns
        .map(|time_ns| time_text(Some(time_ns)));
    let taken_at = stored_at.max(sealed.map(|(_, manifest)| manifest.taken_at.clone()));
    let saved_consumers_sha256 =
        (!saved.is_empty()).then(|| SavedConsumer::write_all(saved, &staging));
    let mut origins = newest.iter().map(|one| &one.source.origin);
    let origin = origins.find(|one| one.account == record.account).cloned();
    let mut origin: Origin = origin.unwrap_or_default();
    origin.account.clone_from(&record.account);
    let made = format!(
        "`lifeboat salvage` made this backup from {}",
        count(newest.len() as u64, "source")
    );
    let mut notes = Findings::default();
    notes.add(topics::BACKUP_REMARK, made);
    notes.extend(report.notes().under(topics::BACKUP_REMARK));
    let mut manifest = Manifest {
        metadata_sha256: staging.write_metadata(&source.meta.config, &source.state)?,
        saved_consumers_sha256: saved_consumers_sha256.transpose()?,
        missing: report.missing().under(topics::INCOMPLETE_BACKUP),
        server: sealed.and_then(|(_, manifest)| manifest.server.clone()),
        taken_at: taken_at.unwrap_or_else(|| time_text(Some(source.made_at_ns))),
        notes: Some(notes),
        salvage: Some(record),
        origin,
        ..Manifest::for_archive(&source.meta.name, &scan, archive_bytes, archive_sha256)
    };
    manifest.write(&staging)?;
    staging.commit(on_read)?;
    Ok(manifest)
}
