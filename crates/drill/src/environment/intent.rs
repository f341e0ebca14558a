//! The intended account: the streams and consumers of the scenario, changed by the steps that ran.
//!
//! A step announces a change before its request, and confirms it afterwards. In between, and if it never confirms, both
//! values are correct.
//!
//! The intent is part of the history, and the checkers compare it with what clients find at the end.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::consumer_intents::{ConsumerIntent, ConsumerIntents};
use crate::history::{
    AccountFact, Event, IntendedConsumer, IntendedStream, OBSERVED, OutsideOperation, Presence,
    STANDBY, StepResult,
};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_spec::internal::StreamSpec;

type Config = Map<String, Value>;

#[derive(Default)]
pub(crate) struct Intent {
    streams: BTreeMap<String, StreamIntent>,
    /// Whether a step did not succeed, so that the account is not as the scenario intends.
    is_unfinished: bool,
    has_failed_step: bool,
}

#[derive(Default)]
struct StreamIntent {
    /// Unset until a step deletes or restores the stream.
    presence: Option<Presence>,
    current: Settings,
    /// The configuration when the stream was created.
    initial: Config,
    /// The values that steps have replaced.
    former: Vec<(String, Value)>,
    /// How many of those were replaced before each backup, by its name.
    former_before: BTreeMap<String, usize>,
    /// The backups after which a step purged or deleted messages.
    purged_after: BTreeSet<String>,
    /// The settings in each backup and each saved configuration, by its name.
    saved: BTreeMap<String, Settings>,
    /// The names of the backups that contain it.
    backups: BTreeSet<String>,
    /// The settings of the restore in progress.
    restoring: Option<Settings>,
    consumers: ConsumerIntents,
    /// Whether a promoted mirror has its subjects.
    is_replaced: bool,
}

#[derive(Default, Clone)]
struct Settings {
    config: Config,
    /// Other correct values.
    alternatives: Vec<(String, Value)>,
}

impl Settings {
    /// Accepts the values of other settings, too.
    fn allow(&mut self, other: &Self) {
        let changed = changed_fields(&self.config, &other.config);
        self.alternatives.extend(changed);
        self.alternatives.extend(other.alternatives.clone());
    }
}

/// Returns the fields of `new` that differ from `old`. Removed ones are null.
pub(crate) fn changed_fields(old: &Config, new: &Config) -> Config {
    let fields = old.keys().chain(new.keys());
    let changed = fields.filter(|field| old.get(*field) != new.get(*field));
    changed
        .map(|field| (field.clone(), new.get(field).cloned().unwrap_or_default()))
        .collect()
}

/// Correct after any restore, because old servers cannot restore into memory.
fn file_storage() -> (String, Value) {
    (String::from("storage"), Value::from("file"))
}

impl StreamIntent {
    fn replace(&mut self, settings: Settings) {
        let former = changed_fields(&settings.config, &self.current.config);
        self.former.extend(former);
        self.current = settings;
    }

    fn allow_former(&mut self) {
        self.current.alternatives.extend(self.former.clone());
    }

    /// Accepts the values that it had from a backup on. Another program can restore a later one.
    fn allow_since(&mut self, backup: &str) {
        let known = (self.former_before.get(backup)).filter(|_| backup != OBSERVED);
        let later = self
            .former
            .iter()
            .skip(known.copied().unwrap_or(0))
            .cloned();
        self.current.alternatives.extend(later);
        if let Some(saved) = self.saved.get(backup) {
            self.current.allow(saved);
        }
    }

    /// The settings that a backup restores.
    fn settings_of(&self, backup: &str) -> Settings {
        if backup != STANDBY {
            return self.saved.get(backup).unwrap_or(&self.current).clone();
        }
        // A standby is created with the stream, in a cluster with other nodes, and receives no updates.
        let mut standby = self.current.clone();
        let initial = changed_fields(&standby.config, &self.initial);
        standby.alternatives.extend(initial);
        standby.config.remove("placement");
        standby
    }
}

impl Intent {
    fn stream(&mut self, name: &str) -> &mut StreamIntent {
        self.streams.entry(name.to_owned()).or_default()
    }

    /// Adds a new stream with the configuration that the server returned, which has its defaults.
    pub(crate) fn create_stream(&mut self, name: &str, config: Config) {
        let stream = self.stream(name);
        if stream.initial.is_empty() {
            stream.initial.clone_from(&config);
            stream.current.config.clone_from(&config);
        }
        stream.replace(Settings {
            config,
            alternatives: Vec::new(),
        });
        stream.presence = stream.presence.and(Some(Presence::Present));
    }

    /// Whether a stream was created. Steps can create streams later.
    pub(crate) fn has_stream(&self, name: &str) -> bool {
        (self.streams.get(name)).is_some_and(|stream| !stream.initial.is_empty())
    }

    pub(crate) fn has_consumer(&self, stream: &str, name: &str) -> bool {
        self.consumer(stream, name)
            .is_some_and(|consumer| !consumer.is_deleted)
    }

    /// Returns a consumer that was created, also if a step has deleted it since.
    pub(crate) fn consumer(&self, stream: &str, name: &str) -> Option<ConsumerIntent> {
        self.streams
            .get(stream)?
            .consumers
            .current
            .get(name)
            .cloned()
    }

    /// Returns the name and the requested configuration of each consumer that was created, and not deleted.
    pub(crate) fn existing_consumers(&self, stream: &StreamSpec) -> Vec<(String, Config)> {
        let consumers = stream.all_consumers().filter_map(|name| {
            let intent = self.consumer(&stream.name, name)?;
            (!intent.is_deleted).then(|| (name.clone(), intent.requested))
        });
        consumers.collect()
    }

    pub(crate) fn set_consumer(&mut self, stream: &str, name: &str, consumer: ConsumerIntent) {
        self.stream(stream)
            .consumers
            .current
            .insert(name.to_owned(), consumer);
    }

    /// Whether a stream was neither deleted nor restored.
    pub(crate) fn is_original(&self, stream: &str) -> bool {
        self.streams
            .get(stream)
            .is_some_and(|stream| stream.presence.is_none())
    }

    /// The intended value of a field of a stream.
    pub(crate) fn field(&self, stream: &str, field: &str) -> Option<Value> {
        self.streams.get(stream)?.current.config.get(field).cloned()
    }

    /// Announces a change of fields.
    pub(crate) fn allow(&mut self, stream: &str, fields: Config) {
        self.stream(stream).current.alternatives.extend(fields);
    }

    /// Accepts all values that the fields of a stream had before.
    pub(crate) fn allow_former(&mut self, stream: &str) {
        self.stream(stream).allow_former();
    }

    /// Confirms a change of fields.
    pub(crate) fn change(&mut self, stream: &str, fields: Config) {
        let stream = self.stream(stream);
        let mut settings = stream.current.clone();
        (settings.alternatives).retain(|(field, _)| !fields.contains_key(field));
        settings.config.extend(fields);
        stream.replace(settings);
    }

    pub(crate) fn set_presence(&mut self, stream: &str, presence: Presence) {
        self.stream(stream).presence = Some(presence);
    }

    /// Remembers the configurations that a backup contains. If they change while it runs, it can contain either.
    pub(crate) fn save(&mut self, backup: &str) {
        for stream in self.streams.values_mut() {
            let mut settings = stream.current.clone();
            if let Some(earlier) = stream.saved.get(backup) {
                settings.allow(earlier);
            }
            stream.saved.insert(backup.to_owned(), settings);
            (stream.former_before.entry(backup.to_owned())).or_insert(stream.former.len());
        }
    }

    /// Announces that a stream is restored, with other values of some fields.
    pub(crate) fn begin_restore(&mut self, stream: &str, backup: &str, fields: Config) {
        let stream = self.stream(stream);
        let mut settings = stream.settings_of(backup);
        (settings.alternatives).retain(|(field, _)| !fields.contains_key(field));
        settings.config.extend(fields);
        settings.alternatives.push(file_storage());
        stream.presence = Some(Presence::Present);
        stream.restoring = Some(settings);
    }

    /// Confirms a restore, or that it kept the existing stream.
    pub(crate) fn end_restore(&mut self, stream: &str, is_skipped: bool) {
        let stream = self.stream(stream);
        if let Some(settings) = stream.restoring.take().filter(|_| !is_skipped) {
            stream.replace(settings);
        }
    }

    /// Follows the events that concern all steps.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most events change no stream"
    )]
    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::StepFinished {
                result: StepResult::Failed { .. },
                ..
            } => {
                self.is_unfinished = true;
                self.has_failed_step = true;
            }
            Event::StepFinished {
                result: StepResult::NotRun { .. },
                ..
            }
            | Event::DrillAborted { .. } => self.is_unfinished = true,
            Event::BackupFinished { stream, backup, .. }
            | Event::Outside {
                stream,
                operation: OutsideOperation::Backup { backup, .. },
            } => {
                self.stream(stream).backups.insert(backup.clone());
                self.stream(stream).purged_after.remove(backup);
                self.stream(stream).consumers.save(backup);
                self.save(backup);
            }
            Event::StreamPurged { stream, .. } | Event::MessagesDeleted { stream, .. } => {
                let stream = self.stream(stream);
                stream.purged_after.clone_from(&stream.backups);
            }
            Event::RestoreFinished { stream, .. } => self.end_restore(stream, false),
            Event::DeleteStarted { stream } => self.set_presence(stream, Presence::Either),
            Event::Outside {
                stream,
                operation: OutsideOperation::Restore { backup, .. },
            } => {
                self.set_presence(stream, Presence::Present);
                self.stream(stream).purged_after.clear();
                self.stream(stream).allow_since(backup);
                self.allow(stream, Config::from_iter([file_storage()]));
            }
            Event::MirrorPromoted { upstream, .. } => self.stream(upstream).is_replaced = true,
            Event::FailedBack { stream, .. } => {
                self.stream(stream).is_replaced = false;
                self.set_presence(stream, Presence::Present);
            }
            Event::DiskRollbackStarted { .. } => self.allow_lost_changes(),
            _ => {}
        }
    }

    /// Gives the consumers of a stream their saved settings, if an event ends its restore. Returns the changes.
    pub(super) fn restore_consumers(&mut self, event: &Event) -> Vec<AccountFact> {
        let (Event::RestoreFinished { stream, backup }
        | Event::Outside {
            stream,
            operation: OutsideOperation::Restore { backup, .. },
        }) = event
        else {
            return Vec::new();
        };
        self.stream(stream).consumers.restore(stream, backup)
    }

    /// Accepts that the disks have lost updates and deletions of streams.
    pub(crate) fn allow_lost_changes(&mut self) {
        for stream in self.streams.values_mut() {
            stream.allow_former();
            if stream.presence == Some(Presence::Deleted) {
                stream.presence = Some(Presence::Either);
            }
        }
    }

    pub(super) fn is_in_backup(&self, stream: &str, backup: &str) -> bool {
        (self.streams.get(stream)).is_some_and(|stream| stream.backups.contains(backup))
    }

    pub(super) fn is_purged_after(&self, stream: &str, backup: &str) -> bool {
        (self.streams.get(stream)).is_some_and(|stream| stream.purged_after.contains(backup))
    }

    /// Whether a step is restoring a stream.
    pub(super) fn is_restoring(&self, stream: &str) -> bool {
        (self.streams.get(stream)).is_some_and(|stream| stream.restoring.is_some())
    }

    /// Whether a step has deleted a stream, or is doing so.
    pub(super) fn may_be_deleted(&self, stream: &str) -> bool {
        let presence = self.streams.get(stream).and_then(|stream| stream.presence);
        presence.is_some_and(|presence| presence != Presence::Present)
    }

    /// Whether the drill fails, whatever its end shows.
    pub(crate) fn has_failed_step(&self) -> bool {
        self.has_failed_step
    }

    /// Shortens the final waits, as after a failed step.
    pub(crate) fn fail_test(&mut self) {
        self.has_failed_step = true;
    }

    /// Whether all steps succeeded.
    pub(crate) fn is_finished(&self) -> bool {
        !self.is_unfinished
    }

    /// Whether a step has changed the configuration of a stream. Servers that were away learn that late.
    pub(crate) fn was_changed(&self, stream: &str) -> bool {
        let stream = self.streams.get(stream);
        stream.is_some_and(|stream| !stream.former.is_empty())
    }

    /// Returns a stream as it should be now, with the expectations of the scenario.
    pub(crate) fn intended(&self, spec: &StreamSpec) -> Option<IntendedStream> {
        let (stream, expect) = (self.streams.get(&spec.name)?, &spec.expect);
        let presence = |exists| match exists {
            true => Presence::Present,
            false => Presence::Deleted,
        };
        let mut settings = stream.current.clone();
        if let Some(unconfirmed) = &stream.restoring {
            settings.allow(unconfirmed);
        }
        (settings.alternatives).retain(|(field, _)| !expect.config.contains_key(field));
        settings.config.extend(expect.config.clone());
        let configured = StreamConfig::of(&settings.config).stated_replicas();
        let consumers = stream.consumers.current.iter();
        let consumers = consumers.map(|(name, intent)| {
            let presence = presence(!intent.is_deleted && !expect.deleted_consumers.contains(name));
            let mut consumer = IntendedConsumer::new(name.clone(), presence, intent.config.clone());
            consumer.is_idle = spec.idle_consumers.contains(name);
            consumer.is_restored = spec.details.has_data;
            consumer
        });
        let mut intended = IntendedStream::new(spec.name.clone(), settings.config);
        intended.presence =
            (expect.exists.map(presence).or(stream.presence)).unwrap_or(Presence::Present);
        intended.has_quorum = spec.replicas as u64 > configured.unwrap_or(1) / 2;
        intended.accepts_messages = !expect.no_probe && !stream.is_replaced;
        (intended.consumers, intended.alternatives) = (consumers.collect(), settings.alternatives);
        Some(intended)
    }
}
