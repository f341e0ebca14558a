//! Decides what a recovery does after a triage.

use std::time::Duration;

use super::journal::{Journal, RepairState, StreamRecord};
use crate::evidence::{BackupPlace, LostPosition, Remedy};
use crate::result::{Case, Step, StreamTriage, Triage};
use lifeboat_model::internal::accident::{Damage, Figure};
use lifeboat_model::internal::finding::topics;

/// How long the repairs wait for streams whose servers are still settling, so that one plan has all of them.
const SETTLING: Duration = Duration::from_secs(30);
/// How long a copy gets to notice that its upstream is back.
const RECONNECTION: Duration = Duration::from_secs(60);
/// How long the servers get to repair themselves, as the steps say.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) enum Stage {
    /// Follow these steps.
    Servers(Vec<Step>),
    /// Plan these repairs together.
    Streams(Vec<StreamWork>),
    Accept(Acceptance),
    /// Look again soon. The servers get at most this much more time.
    Wait(Duration),
    /// Something is left that neither a step nor time changes.
    Undecided,
    Done,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamWork {
    pub label: String,
    pub task: StreamTask,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamTask {
    Repair {
        sources: StreamSources,
        /// How many messages its accidents are known to have removed.
        removed: u64,
        has_lowered_limit: bool,
        leaves_memory: bool,
    },
    /// An earlier run has restored it.
    Count,
    Consumers(Vec<LostPosition>),
    /// Its consumers have repeated their work, which nothing undoes.
    AcceptRepeats,
    /// It is gone, and nothing has its messages.
    GiveUp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamSources {
    /// The oldest comes first.
    Backups(Vec<BackupPlace>),
    Mirror,
    /// It has lost nothing.
    Itself,
}

/// The differences from their backups that repaired streams still have.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Acceptance {
    pub(super) labels: Vec<String>,
    /// The arguments of `lifeboat accept`.
    pub(super) names: Vec<String>,
    /// The patterns of `--accept`, for what no place can record.
    pub(super) dismissals: Vec<String>,
}

/// `unchanged` is the time since the recovery began, or last changed something.
pub(super) fn next_stage(triage: &Triage, journal: &Journal, unchanged: Duration) -> Stage {
    let steps = &triage.server_steps;
    let remaining =
        |limit: Duration| Some(limit.saturating_sub(unchanged)).filter(|time| !time.is_zero());
    // The triage asks for a salvage until its result is restored.
    let is_prepared =
        steps.servers_work && (steps.preparations.is_empty() || !journal.salvages.is_empty());
    if !is_prepared && !steps.preparations.is_empty() {
        return Stage::Servers(steps.preparations.clone());
    }
    let is_settling = triage
        .streams
        .iter()
        .any(|stream| stream.evidence.remedy == Remedy::Time);
    if is_prepared {
        let work: Vec<_> = triage
            .streams
            .iter()
            .filter(|stream| !awaits_salvage_of_upstream(triage, stream, journal))
            .filter_map(|stream| find_work(triage, stream, journal))
            .collect();
        if !work.is_empty() {
            return match remaining(SETTLING).filter(|_| is_settling) {
                Some(time) => Stage::Wait(time),
                None => Stage::Streams(work),
            };
        } else if let Some(acceptance) = find_acceptance(triage, journal) {
            return Stage::Accept(acceptance);
        }
    }
    if !steps.others.is_empty() {
        return Stage::Servers(steps.others.clone());
    } else if triage.is_final() {
        return Stage::Done;
    }

    let is_odd = |stream: &StreamTriage| {
        stream.case < Case::Repairing && stream.evidence.remedy != Remedy::Time
    };
    let patience = match (
        triage.streams.iter().any(is_odd),
        journal.saved_streams.is_empty(),
    ) {
        (false, _) => PATIENCE,
        (true, false) => RECONNECTION,
        (true, true) => Duration::ZERO,
    };
    remaining(patience).map_or(Stage::Undecided, Stage::Wait)
}

/// A copy would be fitted to the history that the salvage is going to replace. One that is out of service can't wait.
fn awaits_salvage_of_upstream(triage: &Triage, copy: &StreamTriage, journal: &Journal) -> bool {
    let needs_disks = |stream: &&StreamTriage| {
        stream.case == Case::NeedsSalvage && stream.evidence.remedy == Remedy::None
    };
    let is_awaited = |label: &String| {
        let mut unsalvaged = triage.streams.iter().filter(needs_disks);
        !journal.salvages.contains_key(label) && unsalvaged.any(|stream| stream.label() == *label)
    };
    copy.evidence.remedy != Remedy::Continuation && copy.evidence.upstreams.values().any(is_awaited)
}

/// Each backup and each consumer gets one attempt.
fn find_work(triage: &Triage, stream: &StreamTriage, journal: &Journal) -> Option<StreamWork> {
    let label = stream.label();
    let record = journal.streams.get(&label);
    let repair = |sources| describe_repair(triage, stream, record, sources);
    let salvage = journal.salvages.get(&label).map(|directory| {
        directory
            .join(&stream.evidence.account_id)
            .join(&stream.stream)
    });
    let task = match (salvage, record) {
        (Some(directory), _) => repair(StreamSources::Backups(vec![BackupPlace::of_directory(
            directory,
        )])),
        (None, Some(record)) if record.state == RepairState::Restored => StreamTask::Count,
        (None, Some(record)) if record.state == RepairState::Planned => {
            continued_sources(stream, record).map_or(StreamTask::Count, repair)
        }
        (None, _) => match &stream.evidence.remedy {
            Remedy::Backups => repair(StreamSources::Backups(unused_backups(stream, record)?)),
            Remedy::Continuation => repair(
                unused_backups(stream, None).map_or(StreamSources::Itself, StreamSources::Backups),
            ),
            Remedy::Consumers(positions) => {
                let mut positions = positions.clone();
                positions.retain(|position| {
                    record.is_none_or(|record| !record.consumers.contains(&position.consumer))
                });
                (!positions.is_empty()).then_some(StreamTask::Consumers(positions))?
            }
            Remedy::None | Remedy::Time => return None,
            _ if record.is_some() => return None,
            Remedy::Mirror => repair(StreamSources::Mirror),
            Remedy::Realignment => repair(StreamSources::Itself),
            Remedy::Acceptance => StreamTask::AcceptRepeats,
            Remedy::Surrender => StreamTask::GiveUp,
        },
    };
    Some(StreamWork { label, task })
}

/// The replacement of a copy looks like an accident beside each earlier backup, also one from the middle of the recovery. The copy
/// has taken those messages again under other sequences, or is about to.
fn unused_backups(
    stream: &StreamTriage,
    record: Option<&StreamRecord>,
) -> Option<Vec<BackupPlace>> {
    let mut backups = stream.evidence.backups.clone();
    if let Some(record) = record {
        let is_copy = !stream.evidence.upstreams.is_empty();
        backups.retain(|backup| !record.has_used(backup));
        backups.retain(|backup| !is_copy || !record.has_ended_after(backup));
    }
    (!backups.is_empty()).then_some(backups)
}

/// The triage can't compare a stream that is out of service, so the journal has its backups. Returns `None` for a stream that no
/// longer shows its loss. Its restore can have ended just before the interruption, and a second one would bring finished jobs back.
fn continued_sources(stream: &StreamTriage, record: &StreamRecord) -> Option<StreamSources> {
    let evidence = &stream.evidence;
    let is_out_of_service = evidence.remedy == Remedy::Continuation || !evidence.exists;
    if !record.sources.is_empty() {
        let is_damaged = is_out_of_service || evidence.remedy == Remedy::Backups;
        return is_damaged.then(|| StreamSources::Backups(record.sources.clone()));
    }
    let saved = record.saved.iter().filter(|directory| directory.is_dir());
    let saved: Vec<_> = saved.cloned().map(BackupPlace::of_directory).collect();
    Some(if evidence.remedy == Remedy::Mirror {
        StreamSources::Mirror
    } else if is_out_of_service && !saved.is_empty() {
        StreamSources::Backups(saved)
    } else if evidence.remedy == Remedy::Backups || !evidence.exists {
        StreamSources::Backups(evidence.backups.clone())
    } else {
        StreamSources::Itself
    })
}

fn describe_repair(
    triage: &Triage,
    stream: &StreamTriage,
    record: Option<&StreamRecord>,
    sources: StreamSources,
) -> StreamTask {
    let label = stream.label();
    let mut accidents = triage
        .accidents
        .iter()
        .filter(|accident| accident.stream == label);
    let figures = accidents
        .clone()
        .filter(|accident| !accident.is_doubtful)
        .filter_map(|accident| accident.figure);
    let removals = figures.filter(|figure| !matches!(figure, Figure::Saved(_)));
    StreamTask::Repair {
        sources,
        // Several consumers can have missed the same messages.
        removed: removals.map(Figure::messages).max().unwrap_or(0),
        has_lowered_limit: record.is_some_and(|record| record.has_lowered_limit)
            || accidents.any(|accident| matches!(accident.damage, Damage::LimitLowered(_))),
        leaves_memory: stream.evidence.leaves_memory,
    }
}

/// The user has agreed to the plan of these streams, and they are as it has said.
fn find_acceptance(triage: &Triage, journal: &Journal) -> Option<Acceptance> {
    // An acceptance closes all incidents of a stream, also those that no plan has seen.
    if triage
        .findings
        .iter()
        .any(|finding| finding.topic == topics::UNCHECKED_INCIDENT)
    {
        return None;
    }
    let mut acceptance = Acceptance::default();
    for stream in &triage.streams {
        let (label, evidence) = (stream.label(), &stream.evidence);
        let is_due = journal
            .streams
            .get(&label)
            .is_some_and(|record| record.state == RepairState::Ended && !record.is_accepted);
        if is_due
            && matches!(
                evidence.remedy,
                Remedy::Backups | Remedy::Acceptance | Remedy::Surrender
            )
        {
            acceptance.labels.push(label);
            acceptance
                .names
                .extend(evidence.acceptances.iter().cloned());
            if evidence.remedy == Remedy::Surrender {
                acceptance
                    .dismissals
                    .extend(evidence.dismissals.iter().cloned());
            }
        }
    }
    (!acceptance.labels.is_empty()).then_some(acceptance)
}
