//! Plans the restore of a consumer.

use std::path::Path;

use futures_util::future::BoxFuture;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::backup::Baseline;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::IfExists;
use crate::backup::plan::stream_backup::StreamBackup;
use crate::continuity::ask_about_history;
use crate::jetstream::{Connection, ConsumerInfo, RESETS_CONSUMERS_SINCE, StreamInfo};
use lifeboat_archive::Consumer;
use lifeboat_archive::model::config::config_to_create;
use lifeboat_archive::model::continuity::{Parting, Relation};
use lifeboat_archive::model::{count, did_you_mean};

type Config = Map<String, Value>;

#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct ConsumerRequest<'a> {
    /// The backup of the stream.
    pub directory: &'a Path,
    pub name: &'a str,
    pub if_exists: IfExists,
    /// The first sequence to deliver, in place of the saved position.
    pub next_sequence: Option<u64>,
    /// The ack floor that a restore point has kept. The saved consumer is beyond it if it was created again and has skipped messages.
    pub recorded_floor: Option<u64>,
}

#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ConsumerAction {
    Create,
    /// The existing consumer gets the position.
    Move,
    /// The existing consumer is deleted first.
    Replace,
    Skip,
}

#[doc(hidden)]
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct ConsumerPlan {
    pub stream: String,
    pub consumer: String,
    pub action: ConsumerAction,
    /// The first sequence that it delivers. A work queue delivers all of its jobs.
    pub next_sequence: Option<u64>,
    pub obstacles: Vec<String>,
    pub notes: Vec<String>,
    #[serde(skip)]
    pub(super) saved: Placement,
    /// The way back from a replacement.
    #[serde(skip)]
    pub(super) existing: Option<Placement>,
}

/// How a consumer gets to a position.
#[derive(Debug, Clone)]
pub(super) struct Placement {
    pub(super) config: Config,
    /// The sequence to move it to after its creation.
    pub(super) move_to: Option<u64>,
}

impl Placement {
    /// A move keeps the configuration, so clients can still declare the consumer as they did.
    fn new(config: &Config, next_sequence: Option<u64>, can_move: bool) -> Self {
        let mut config = config_to_create(config);
        let starts_at_first = config
            .get("deliver_policy")
            .is_none_or(|policy| policy == "all");
        let move_to = match next_sequence {
            Some(next) if starts_at_first && (can_move || next == 1) => can_move.then_some(next),
            Some(next) => {
                config.remove("opt_start_time");
                config.insert(String::from("deliver_policy"), json!("by_start_sequence"));
                config.insert(String::from("opt_start_seq"), json!(next));
                None
            }
            None => None,
        };
        Self { config, move_to }
    }
}

/// What the servers report.
struct Target {
    stream: StreamInfo,
    consumer: Option<ConsumerInfo>,
    /// Not set if the messages could not be read.
    relation: Option<Relation>,
    can_move: bool,
}

impl Target {
    async fn read(connection: &Connection, backup: &StreamBackup, name: &str) -> Result<Self> {
        let stream = backup.stream();
        let failed = || BackupError::request(format!("reading stream {stream} and its consumers"));
        let info = match connection.leader_info(stream).await {
            Err(error) if error.is_stream_not_found() => {
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: String::from(
                        "; `lifeboat restore stream` restores it with its consumers",
                    ),
                });
            }
            info => info.map_err(failed())?,
        };
        let consumers = connection.list_consumers(stream).await.map_err(failed())?;
        if consumers.unresponsive.iter().any(|other| other == name) {
            return Err(BackupError::NotRestorable {
                stream: stream.to_owned(),
                reasons: format!(
                    "its consumer {name} exists, but does not respond; run `lifeboat triage`"
                ),
            });
        }

        let saved = backup.clone();
        let baseline =
            run_blocking(move || Baseline::of_backup(&saved.files, saved.scan, &saved.consumers))
                .await?;
        let verdict =
            ask_about_history(connection, &info, &consumers, &baseline.sighting(), None).await;
        Ok(Self {
            relation: verdict.map(|verdict| verdict.relation),
            can_move: connection.leader_version(&info).await >= Some(RESETS_CONSUMERS_SINCE),
            consumer: consumers
                .infos
                .into_iter()
                .find(|consumer| consumer.name == name),
            stream: info,
        })
    }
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
            let target = Target::read(connection, &backup, request.name).await?;
            Ok(Self::decide(saved, &target, request))
        })
    }

    fn decide(saved: &Consumer, target: &Target, request: ConsumerRequest<'_>) -> Self {
        let settings = target.stream.settings();

        let recorded_next = request
            .recorded_floor
            .map_or(u64::MAX, |floor| floor.saturating_add(1));
        let saved_next = saved.next_sequence().min(recorded_next);
        let next_sequence =
            (!settings.is_work_queue()).then(|| request.next_sequence.unwrap_or(saved_next));
        let placement = Placement::new(&saved.config, next_sequence, target.can_move);
        let existing = target.consumer.as_ref().map(|consumer| {
            let next = consumer.ack_floor.stream.saturating_add(1);
            Placement::new(&consumer.config, Some(next), target.can_move)
        });
        let action = match &existing {
            None => ConsumerAction::Create,
            Some(_) if request.if_exists == IfExists::Skip => ConsumerAction::Skip,
            Some(existing)
                if placement.move_to.is_some() && existing.config == placement.config =>
            {
                ConsumerAction::Move
            }
            Some(_) => ConsumerAction::Replace,
        };

        let mut plan = Self {
            stream: target.stream.name().to_owned(),
            consumer: saved.name.clone(),
            action,
            next_sequence,
            obstacles: Vec::new(),
            notes: Vec::new(),
            saved: placement,
            existing,
        };
        if action != ConsumerAction::Skip {
            plan.obstacles
                .extend(plan.find_conflict(target, request.if_exists));
            plan.obstacles.extend(plan.find_misplacement(target));
            plan.add_notes(saved, target);
        }
        plan
    }

    fn find_conflict(&self, target: &Target, if_exists: IfExists) -> Option<String> {
        let existing = target.consumer.as_ref()?;
        Some(if target.stream.settings().is_queue() {
            String::from(
                "it exists, and its stream is a queue, which can drop jobs when a consumer is deleted or moved; it already receives every job that is left",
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
        if settings.is_interest() && target.consumer.is_none() {
            self.notes.push(String::from(
                "an interest stream drops the jobs of a deleted consumer, unless another consumer waits for them; `lifeboat republish` adds those that the backup has",
            ));
        }
        let Some(next) = self.next_sequence else {
            return;
        };
        if !settings.is_queue() && next < state.first_seq {
            self.notes.push(format!(
                "the stream has removed the messages of {}, from {next} on",
                count(state.first_seq - next, "sequence")
            ));
        }
        if self.saved.config.get("deliver_policy") != saved.config.get("deliver_policy") {
            self.notes.push(format!(
                "it gets the start sequence {next} in its configuration, so its clients have to bind to it: servers reject a declaration with another start"
            ));
        }
    }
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
