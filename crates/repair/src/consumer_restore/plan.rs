//! Plans the restore of a consumer.

use std::path::Path;

use futures_util::future::BoxFuture;
use serde::Serialize;

use super::placement::{Placement, Site, Start};
use super::reload::Reload;
use super::target::Target;
use lifeboat_archive::internal::{Consumer, ConsumerState};
use lifeboat_client::internal::{Connection, ConsumerInfo};
use lifeboat_engine::internal::backup::{BackupError, IfExists, Result, StreamBackup};
use lifeboat_engine::internal::undo::describe_changes;
use lifeboat_model::internal::config::{ConsumerConfig, config_to_create};
use lifeboat_model::internal::continuity::{Parting, Relation};
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{consumer_differences, count, did_you_mean};

#[derive(Debug, Clone, Copy)]
pub struct ConsumerRequest<'a> {
    /// The backup of the stream.
    pub directory: &'a Path,
    pub name: &'a str,
    pub if_exists: IfExists,
    /// The first sequence to deliver, in place of the saved position.
    pub next_sequence: Option<u64>,
    /// The ack floor that a restore point has kept. It is that from before the loss if a client has created the consumer again.
    pub recorded_floor: Option<u64>,
    /// Whether to restore the stream with the consumer, if only that keeps its definition.
    pub may_reload: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConsumerAction {
    Create,
    /// The existing consumer gets the position.
    Move,
    /// The existing consumer is deleted first.
    Replace,
    /// The stream is replaced by itself, with the consumer added.
    Reload,
    Skip,
}

#[derive(Debug, Clone)]
pub struct ConsumerPlan {
    pub stream: String,
    pub consumer: String,
    pub action: ConsumerAction,
    /// The first sequence that it delivers. A work queue delivers all of its jobs.
    pub next_sequence: Option<u64>,
    pub findings: Findings,
    /// The caller executes it, for [`ConsumerAction::Reload`].
    pub reload: Option<Reload>,
    pub saved: Placement,
    /// The way back from a replacement.
    pub(super) existing: Option<Placement>,
}

impl ConsumerPlan {
    /// Reads the backup and the stream. It changes nothing.
    ///
    /// # Errors
    /// If the backup lacks the consumer, or the stream does not exist or respond.
    pub fn new<'a>(
        connection: &'a Connection,
        request: ConsumerRequest<'a>,
    ) -> BoxFuture<'a, Result<Self>> {
        Box::pin(async move {
            let backup = StreamBackup::open(request.directory).await?;
            let saved = find_consumer(&backup, request.name)?;
            let target = Target::read(connection, &backup, saved).await?;
            Ok(Self::decide(saved, &target, request))
        })
    }

    fn decide(saved: &Consumer, target: &Target, request: ConsumerRequest<'_>) -> Self {
        let site = Site {
            first_sequence: target.stream.state.first_seq,
            last_sequence: target.stream.state.last_seq,
            can_move: target.can_move,
        };
        let next_sequence =
            (!target.stream.settings().is_work_queue()).then(|| find_next(saved, request));
        // A consumer that has delivered nothing can lack its start in the backup.
        let delivered = saved.state.delivered;
        let can_have_moved = target.can_move && delivered.stream > 0;
        let is_unused = delivered.consumer == 0 && !can_have_moved && !saved.starts_at_end();
        let is_at_start =
            is_unused && next_sequence == Some(saved.next_sequence()) && target.consumer.is_none();
        let placement = Placement::new(&saved.config, next_sequence.filter(|_| !is_at_start), site);
        let existing = target.consumer.as_ref().map(|consumer| {
            let next = consumer.ack_floor.stream.saturating_add(1);
            Placement::new(&consumer.config, Some(next), site)
        });
        let action = choose_action(&placement, existing.as_ref(), request);

        let stream = target.stream.name().to_owned();
        let reloaded_at = next_sequence.filter(|_| action == ConsumerAction::Reload);
        let mut plan = Self {
            reload: reloaded_at.map(|next| Reload {
                stream: stream.clone(),
                consumer: placed_at(saved, next),
            }),
            stream,
            consumer: saved.name.clone(),
            action,
            next_sequence,
            findings: Findings::default(),
            saved: placement,
            existing,
        };
        if action != ConsumerAction::Skip {
            plan.findings.add_all(
                topics::NOT_RESTORABLE,
                plan.find_conflict(target, request.if_exists),
            );
            plan.findings
                .add_all(topics::NOT_RESTORABLE, plan.find_misplacement(target));
            plan.findings.add_all(
                topics::NOT_RESTORABLE,
                plan.find_unasked_rewrite(target, request),
            );
            plan.findings
                .add_all(topics::NOT_RESTORABLE, plan.find_endangered(target));
            plan.add_notes(saved, target);
            if is_at_start && delivered.stream > 0 {
                plan.findings.add(topics::RESUMPTION, String::from(
                    "it had delivered nothing, so it starts where its definition says, which can be earlier",
                ));
            }
        }
        plan
    }

    /// Returns the start sequence that the definition gets.
    fn rewritten_start(&self) -> Option<u64> {
        match self.saved.start {
            Start::Rewritten(next) if self.action != ConsumerAction::Reload => Some(next),
            Start::Rewritten(_) | Start::Declared | Start::AtEnd(_) | Start::Moved(_) => None,
        }
    }

    /// Where servers can move other consumers, users do not expect that a service can't start afterwards.
    fn find_unasked_rewrite(
        &self,
        target: &Target,
        request: ConsumerRequest<'_>,
    ) -> Option<String> {
        let next = self.rewritten_start()?;
        (target.can_move && request.next_sequence.is_none()).then(|| {
            format!(
                "servers can't move a consumer with its deliver_policy; pass --reload-stream to keep its definition, which blocks \
                 publishers for the time of a restore, or --sequence {next} to give it a start sequence, after which its clients have to bind to it"
            )
        })
    }

    fn find_conflict(&self, target: &Target, if_exists: IfExists) -> Option<String> {
        let existing = target.consumer.as_ref()?;
        Some(if target.stream.settings().is_queue() {
            String::from(
                "it exists, and its stream is a queue, which can drop jobs when a consumer is deleted or moved; if it has skipped jobs, let it finish the others, and delete it first",
            )
        } else if if_exists == IfExists::Fail {
            format!(
                "it exists, and has acknowledged up to sequence {}; use --if-exists replace to move it",
                existing.ack_floor.stream
            )
        } else {
            return None;
        })
    }

    fn find_endangered(&self, target: &Target) -> Option<String> {
        let (first, next) = target.first_unclaimed.zip(self.next_sequence)?;
        (first < next).then(|| {
            format!(
                "no consumer waits for message {first}, so the interest stream would drop it; pass --sequence {first}, or delete that message"
            )
        })
    }

    /// The position must name the same message as in the backup. Otherwise the consumer would skip messages.
    fn find_misplacement(&self, target: &Target) -> Option<String> {
        let next = self.next_sequence.filter(|next| *next > 1)?;
        let last = target.stream.state.last_seq;
        Some(match target.relation {
            Some(Relation::Parted(Parting::Shorter | Parting::OtherMessages)) => format!(
                "the stream was wiped or rolled back since the backup, so the consumer would skip the messages before sequence {next}; restore the stream with --if-exists replace --keep-newer"
            ),
            None => String::from(
                "it is unknown whether the stream still has the history of the backup, because its messages could not be read; allow STREAM.MSG.GET",
            ),
            Some(_) if next > last.saturating_add(1) => {
                format!(
                    "the stream ends at sequence {last}, so the consumer would skip new messages before sequence {next}"
                )
            }
            Some(_) => return None,
        })
    }

    fn add_notes(&mut self, saved: &Consumer, target: &Target) {
        let (settings, state) = (target.stream.settings(), target.stream.state);
        if target.dropped_jobs > 0 {
            self.findings.add(topics::CHANGED_CONSUMER, format!(
                "the interest stream has dropped or finished {} that waited for this consumer in the backup; `lifeboat republish` adds them",
                count(target.dropped_jobs, "job")
            ));
        }
        if settings.is_interest() && target.consumer.is_none() {
            self.findings.add(topics::RESUMPTION, String::from(
                "an interest stream keeps no jobs for a deleted consumer, so it does not receive those that no other consumer has waited for",
            ));
        }
        let existing = target.consumer.as_ref();
        self.findings.add_all(
            topics::REPLACEMENT,
            existing.and_then(|live| describe_replaced_settings(saved, live)),
        );
        let Some(next) = self.next_sequence else {
            return;
        };
        if !settings.is_queue() && next < state.first_seq {
            self.findings.add(
                topics::RETENTION,
                format!(
                    "the stream has removed the messages of {}, from {next} on",
                    count(state.first_seq - next, "sequence")
                ),
            );
        }
        if saved.state.delivered.stream >= next
            && next == saved.next_sequence()
            && self.reload.is_none()
        {
            self.findings.add(topics::RESUMPTION, format!(
                "message {next} was unacknowledged, so the consumer also repeats those after it, up to sequence {}",
                saved.state.delivered.stream
            ));
        }
        if self.rewritten_start().is_some() {
            self.findings.add(topics::ADAPTED_SETTINGS, format!(
                "it gets the start sequence {next} in its configuration, so its clients have to bind to it: servers reject a declaration with another start; --reload-stream avoids that"
            ));
        }
    }
}

fn describe_replaced_settings(saved: &Consumer, live: &ConsumerInfo) -> Option<String> {
    let changes = consumer_differences(
        &config_to_create(&saved.config),
        &config_to_create(&live.config),
    );
    (!changes.is_empty()).then(|| {
        format!(
            "it loses its current settings: {}",
            describe_changes(&changes)
        )
    })
}

/// Returns the first sequence that the consumer had not acknowledged before its loss.
fn find_next(saved: &Consumer, request: ConsumerRequest<'_>) -> u64 {
    let start = ConsumerConfig::of(&saved.config).start_sequence();
    let saved_next = match request.recorded_floor {
        // The point is from after the consumer has begun again.
        Some(floor) if floor > saved.state.delivered.stream => floor.saturating_add(1),
        Some(floor) => saved.next_sequence().min(floor.saturating_add(1)),
        None => saved.next_sequence(),
    };
    request
        .next_sequence
        .unwrap_or(saved_next.max(start.unwrap_or(1)))
}

fn choose_action(
    placement: &Placement,
    existing: Option<&Placement>,
    request: ConsumerRequest<'_>,
) -> ConsumerAction {
    let has_same_definition = |existing: &Placement| {
        let changes = consumer_differences(&placement.config, &existing.config);
        changes.iter().all(|change| change.field == "pause_until")
    };
    match (existing, placement.start) {
        (Some(_), _) if request.if_exists == IfExists::Skip => ConsumerAction::Skip,
        (_, Start::Rewritten(_)) if request.may_reload => ConsumerAction::Reload,
        (None, _) => ConsumerAction::Create,
        (Some(existing), Start::Moved(_)) if has_same_definition(existing) => ConsumerAction::Move,
        (Some(_), _) => ConsumerAction::Replace,
    }
}

/// Keeps the saved state if it has this position, because that also has the single acknowledgements after it.
fn placed_at(saved: &Consumer, next: u64) -> Consumer {
    let mut consumer = saved.clone();
    if next != saved.next_sequence() {
        let mut position = saved.state.ack_floor;
        position.stream = next - 1;
        consumer.state = ConsumerState {
            delivered: position,
            ack_floor: position,
            ..ConsumerState::default()
        };
    }
    consumer
}

fn find_consumer<'a>(backup: &'a StreamBackup, name: &str) -> Result<&'a Consumer> {
    let consumers = backup.consumers.iter();
    let durable = Vec::from_iter(consumers.filter(|consumer| consumer.is_durable()));
    let found = durable.iter().find(|consumer| consumer.name == name);
    found.copied().ok_or_else(|| {
        let names = Vec::from_iter(durable.iter().map(|consumer| &consumer.name));
        BackupError::InvalidInput(format!(
            "this backup of {} has no durable consumer {name}{}; choose a backup from before its deletion",
            backup.stream(),
            did_you_mean(name, &names)
        ))
    })
}
