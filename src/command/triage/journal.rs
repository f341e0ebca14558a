//! What a recovery has learned and done so far. A file in the current directory keeps it across interruptions.
//!
//! It has no plan: a continued recovery looks at the servers again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use glob::Pattern;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use super::examine::Knowledge;
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::report_files::temp_file_next_to;
use crate::exit::Exit;
use crate::report::recovery::{Remedy, StreamRecovery};
use lifeboat_archive::files;
use lifeboat_archive::model::decode_text;
use lifeboat_engine::triage::{Action, Case, Condition, Invocation, Step, Triage};

pub(super) const FILE: &str = "lifeboat-recovery.json";
const VERSION: u64 = 1;
const REMEDIES: [(Action, Remedy); 3] = [
    (Action::Restore, Remedy::Restored),
    (Action::Republish, Remedy::Republished),
    (Action::MoveConsumer, Remedy::ConsumersRestored),
];

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Journal {
    version: u64,
    /// The options that lead to the system account.
    system: Vec<String>,
    #[serde(with = "time::serde::rfc3339")]
    pub(super) began_at: OffsetDateTime,
    /// The servers that the user has declared lost in an answer. They are not stored: a later run has to ask again, because a
    /// server with that name can have been repaired since.
    #[serde(skip)]
    pub(super) declared_lost: BTreeSet<String>,
    /// The names of removed servers, and those that empty servers have taken, so that `--lost` no longer applies to them.
    pub(super) replaced: BTreeSet<String>,
    /// The directories into which steps have saved streams.
    pub(super) backups: Vec<PathBuf>,
    /// Patterns of `--accept`.
    pub(super) accepted: BTreeSet<String>,
    /// A restore that has begun and not ended. It can have deleted a stream, whose newer messages only its repetition finds.
    pub(super) running_restore: Option<Invocation>,
    /// The streams that were not healthy, by `ACCOUNT/STREAM`.
    pub(super) streams: BTreeMap<String, StreamRecovery>,
}

impl Journal {
    /// Returns the journal of an interrupted recovery of the same system, if there is one.
    pub(super) fn read(arguments: &Arguments) -> Result<Option<Self>, Failure> {
        let invalid = |exit, reason: String| {
            Failure::new(
                exit,
                format!(
                    "{FILE}: {reason}; run the command in another directory, or delete the file to begin anew"
                ),
            )
        };
        let unreadable = |error: &dyn std::error::Error| invalid(Exit::Usage, error.to_string());
        let bytes = match files::read(Path::new(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(|error| unreadable(&error))?,
        };
        let text = decode_text(&bytes).map_err(|error| invalid(Exit::Usage, error.to_string()))?;
        let document: serde_json::Value =
            serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
        if document["version"].as_u64() > Some(VERSION) {
            return Err(invalid(
                Exit::Unsupported,
                String::from("its version needs a newer Lifeboat"),
            ));
        }

        let journal: Self = serde_json::from_str(&text).map_err(|error| unreadable(&error))?;
        if journal.system != arguments.connect.words() {
            let reason = format!(
                "it belongs to the recovery with the options `{}`",
                journal.system.join(" ")
            );
            return Err(invalid(Exit::Refused, reason));
        }
        let command = journal
            .running_restore
            .as_ref()
            .map(|restore| restore.arguments.first());
        if command.is_some_and(|word| word.is_none_or(|word| word != "restore")) {
            return Err(invalid(
                Exit::Usage,
                String::from("running_restore is no restore"),
            ));
        }
        Ok(Some(journal))
    }

    pub(super) fn begin(arguments: &Arguments) -> Self {
        Self {
            version: VERSION,
            system: arguments.connect.words(),
            began_at: OffsetDateTime::now_utc(),
            declared_lost: BTreeSet::new(),
            replaced: BTreeSet::new(),
            backups: Vec::new(),
            accepted: BTreeSet::new(),
            running_restore: None,
            streams: BTreeMap::new(),
        }
    }

    pub(super) fn save(&self) -> Result<(), Failure> {
        let mut file = temp_file_next_to(Path::new(FILE))?;
        file.write_all(&serde_json::to_vec_pretty(self)?)?;
        file.as_file().sync_all()?;
        file.persist(FILE).map_err(|error| error.error)?;
        Ok(())
    }

    pub(super) fn remove() -> Result<(), Failure> {
        match std::fs::remove_file(FILE) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => Ok(removed?),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        Duration::try_from(OffsetDateTime::now_utc() - self.began_at).unwrap_or_default()
    }

    pub(super) fn knowledge(&self, arguments: &Arguments) -> Knowledge {
        let mut knowledge = Knowledge::of(arguments);
        knowledge.lost.retain(|node| !self.replaced.contains(node));
        knowledge.lost.extend(self.declared_lost.iter().cloned());
        knowledge.backups.extend_from_slice(&self.backups);
        knowledge
            .accepted
            .extend(self.accepted.iter().flat_map(|text| Pattern::new(text)));
        knowledge
    }

    /// Records the streams that need something.
    pub(super) fn add_triage(&mut self, triage: &Triage) {
        for stream in triage
            .streams
            .iter()
            .filter(|stream| stream.case != Case::Healthy)
        {
            let record = self
                .streams
                .entry(format!("{}/{}", stream.account, stream.stream))
                .or_default();
            record.has_lost_quorum |=
                stream.case != Case::Unknown && stream.missing.contains(&Condition::Quorum);
            record.detail.clone_from(&stream.detail);
            if let Some(backup) = &stream.backup {
                let is_saved_now = self
                    .backups
                    .iter()
                    .any(|directory| backup.path.starts_with(directory));
                record.backup_time = (!is_saved_now).then(|| backup.taken_at.clone());
            }
        }
    }

    /// Records that a person is about to start empty servers. If that does not happen, the next run asks about them again.
    pub(super) fn add_replacement(&mut self, step: &Step, arguments: &Arguments) {
        let nodes = if step.action == Action::RebuildCluster {
            self.knowledge(arguments).lost
        } else {
            Vec::from_iter(
                step.node
                    .clone()
                    .filter(|_| step.action == Action::ReplaceNode),
            )
        };
        for node in nodes {
            self.retire(node);
        }
    }

    /// Records that a name no longer stands for the lost server.
    fn retire(&mut self, node: String) {
        self.declared_lost.remove(&node);
        self.replaced.insert(node);
    }

    /// Records the remedy of a step before it runs, because another run can finish it.
    pub(super) fn begin_step(&mut self, step: &Step) {
        let Some(&(_, remedy)) = REMEDIES.iter().find(|(action, _)| *action == step.action) else {
            return;
        };
        for label in &step.streams {
            let record = self.streams.entry(label.clone()).or_default();
            record.remedy = record.remedy.max(remedy);
        }
    }

    /// Records a step that has ended. One that `is_incomplete` has printed what it lacks.
    pub(super) fn end_step(&mut self, step: &Step, is_incomplete: bool) {
        if let (Action::RemoveNode, Some(node)) = (step.action, &step.node) {
            self.retire(node.clone());
        }
        self.backups.extend(
            step.saves
                .iter()
                .map(PathBuf::from)
                .filter(|path| path.is_dir()),
        );
        for label in step.streams.iter().filter(|_| is_incomplete) {
            self.streams.entry(label.clone()).or_default().is_incomplete = true;
        }
    }

    pub(super) fn add_acceptance(&mut self, labels: &[String]) {
        for label in labels {
            let record = self.streams.entry(label.clone()).or_default();
            record.accepted = Some(record.detail.clone());
        }
    }
}
