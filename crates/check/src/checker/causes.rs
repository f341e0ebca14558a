//! Names the cause of a failure and the next step, before its symptoms. A cause changes no result.

use std::fmt;

use super::draft::Draft;
use super::finding::{Finding, FindingKind, Part};
use super::index::Config;
use super::state::{Consumer, Fate, Model, StreamCheck, stricter_setting};
use crate::history::{Event, Lookup, OBSERVED};
use crate::model::TestResult;
use lifeboat_model::internal::RemovalRules;
use lifeboat_model::internal::config::StreamConfig;

/// What a stream shows after it has lost messages.
pub(super) const LOSSES: [FindingKind; 5] = [
    FindingKind::LostPrefix,
    FindingKind::LostMiddle,
    FindingKind::LostSuffix,
    FindingKind::AppLost,
    FindingKind::SequenceReused,
];
/// What a consumer shows after it has lost its position.
pub(super) const JUMPS: [FindingKind; 2] = [FindingKind::Undelivered, FindingKind::Redelivered];

enum Cause<'a> {
    NotSaved {
        stream: &'a str,
    },
    NotRestored {
        stream: &'a str,
    },
    Purged {
        stream: &'a str,
        step: usize,
    },
    Limited {
        stream: &'a str,
        setting: &'static str,
    },
    InMemory {
        stream: &'a str,
    },
    MeantForMemory,
    SingleReplica,
    ConsumerRecreated,
    WatcherContinued {
        app: &'a str,
    },
}

impl Cause<'_> {
    /// Whether a finding can follow from this cause in a part.
    fn explains(&self, part: &Part, finding: &Finding) -> bool {
        match self {
            Self::NotSaved { stream } | Self::NotRestored { stream } => finding
                .parts
                .iter()
                .any(|affected| affected.stream() == Some(stream)),
            Self::Purged { .. } | Self::Limited { .. } | Self::InMemory { .. } => {
                LOSSES.contains(&finding.kind) && finding.parts.contains(part)
            }
            Self::MeantForMemory | Self::SingleReplica => {
                finding.kind == FindingKind::AppLost && finding.parts.contains(part)
            }
            Self::ConsumerRecreated | Self::WatcherContinued { .. } => {
                JUMPS.contains(&finding.kind) && finding.parts.contains(part)
            }
        }
    }
}

impl fmt::Display for Cause<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSaved { stream } => write!(
                f,
                "{stream} is not in the backup. Add it to the backup and to the restore"
            ),
            Self::NotRestored { stream } => write!(
                f,
                "the runbook did not restore {stream}. Add it to the restore, and replace the stream if a client has created it again"
            ),
            Self::Purged { stream, step } => write!(
                f,
                "step {step} purged or deleted messages of {stream}. Remove that command from the runbook"
            ),
            Self::Limited { stream, setting } => write!(
                f,
                "{stream} has a stricter {setting} than intended. Let the runbook keep the original setting"
            ),
            Self::InMemory { stream } => write!(
                f,
                "{stream} is now stored in memory, which a restart clears. Let the runbook keep file storage"
            ),
            Self::MeantForMemory => f.write_str("the stream is stored in memory, which a restart clears. Use file storage"),
            Self::SingleReplica => f.write_str("the stream has one replica, which was lost with its disk. Give the stream three replicas"),
            Self::ConsumerRecreated => f.write_str(
                "the application deleted the consumer and created it again. Keep it across restarts; in nats.go, subscribe with `Bind`, so that `Unsubscribe` and `Drain` do not delete it",
            ),
            Self::WatcherContinued { app } => write!(
                f,
                "a watcher of app {app} continued at its position from before the restore. Restart {app} after a restore"
            ),
        }
    }
}

/// Begins the worst finding of each part with its cause, and moves it to the front. The findings have to be sorted.
pub(super) fn put_first(model: &Model<'_>, report: &mut Draft) {
    let mut explained = 0;
    let mut explain = |part: Part, cause: Cause<'_>| {
        let others = &mut report.findings[explained..];
        let worst = others.iter().position(|finding| {
            finding.result == TestResult::Fail && cause.explains(&part, finding)
        });
        if let Some(position) = worst {
            others[position].text = format!("{cause}. Evidence: {}", others[position].text);
            others[..=position].rotate_right(1);
            explained += 1;
        }
    };
    for check in model.streams() {
        let stream = check.stream.name;
        if let Some(cause) = omission(check)
            .or_else(|| removal(check))
            .or_else(|| weak_storage(check))
        {
            explain(Part::Stream(stream.to_owned()), cause);
            continue;
        }
        for consumer in check.state.consumers.values() {
            if let Some(cause) = jump(check, consumer) {
                explain(Part::consumer(stream, consumer.name), cause);
            }
        }
    }
}

fn omission(check: StreamCheck<'_>) -> Option<Cause<'_>> {
    let stream = check.stream.name;
    check
        .is_left_out_of_restore()
        .then_some(match is_left_out_of_backup(check) {
            true => Cause::NotSaved { stream },
            false => Cause::NotRestored { stream },
        })
}

pub(super) fn has_snapshot(check: StreamCheck<'_>) -> bool {
    check.stream.backups.contains_key(OBSERVED)
}

pub(super) fn is_left_out_of_backup(check: StreamCheck<'_>) -> bool {
    // A stream in memory can be saved without a snapshot.
    !has_snapshot(check) && !is_meant_for_memory(check) && check.model.streams().any(has_snapshot)
}

/// Returns the step whose command has purged or deleted messages that are lost.
pub(super) fn purging_step(check: StreamCheck<'_>) -> Option<usize> {
    let oldest = check.messages_with(Fate::is_violation).next()?;
    let mut removals = check.removals_by_scripts().into_iter();
    check
        .index
        .step_at(removals.rfind(|event| oldest.sent_event < *event)?)
}

fn removal(check: StreamCheck<'_>) -> Option<Cause<'_>> {
    let stream = check.stream.name;
    check.messages_with(Fate::is_violation).next()?;
    if let Some(step) = purging_step(check) {
        return Some(Cause::Purged { stream, step });
    }
    let Some(Lookup::Exists(found)) = check.stream.account.found else {
        return None;
    };
    let intended = RemovalRules::of(check.stream.config()?).limits;
    if let Some(setting) = stricter_setting(&RemovalRules::of(found).limits, &intended) {
        return Some(Cause::Limited { stream, setting });
    }
    (is_in_memory(found) && !is_meant_for_memory(check) && check.state.lives.has_restarted())
        .then_some(Cause::InMemory { stream })
}

/// Blames the settings that a service has chosen. In the drill of a runbook, the recovery has to make up for them.
fn weak_storage(check: StreamCheck<'_>) -> Option<Cause<'_>> {
    let index = check.index;
    if index.service.expected.is_none()
        || index.faults.is_empty()
        || !check.has_unexpected_loss()
        || !check.stream.restores.is_empty()
    {
        return None;
    }
    let has_lost_disk = index.faults.iter().any(|fault| {
        matches!(&index.events[fault.start_event].event, Event::FaultStarted { fault, .. } if fault.ends_with("wipe"))
    });
    if is_meant_for_memory(check) {
        Some(Cause::MeantForMemory)
    } else {
        (has_lost_disk && check.stream_rules.replicas == 1).then_some(Cause::SingleReplica)
    }
}

fn is_meant_for_memory(check: StreamCheck<'_>) -> bool {
    check.stream.config().is_some_and(is_in_memory)
}

fn is_in_memory(config: &Config) -> bool {
    StreamConfig::of(config).is_in_memory()
}

pub(super) fn has_jump_of_app(check: StreamCheck<'_>) -> bool {
    check
        .state
        .consumers
        .values()
        .any(|consumer| jump(check, consumer).is_some())
}

fn jump<'a>(check: StreamCheck<'_>, consumer: &Consumer<'a>) -> Option<Cause<'a>> {
    if !consumer.is_ephemeral() {
        return consumer.recreated.map(|_| Cause::ConsumerRecreated);
    }
    let restore = check.stream.restores.last()?.start;
    consumer
        .has_continued_after(restore)
        .then_some(Cause::WatcherContinued { app: consumer.app? })
}
