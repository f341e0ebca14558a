//! Keeps the work of clients between the runs of a resumed backup from being lost.
//!
//! A consumer can pass a job on to a stream that an earlier run has saved. The job is then in neither backup, unless the
//! consumer resumes where it was when the first run began. An unfinished backup therefore keeps these positions.
//!
//! The first run keeps no positions for queues, or once it has finished. Suppose that it saved INVOICES, and a later
//! run saves the queue JOBS. If JOBS has a consumer and INVOICES has received messages in between, the backup is
//! incomplete. The same holds if a mirror or a source connects the two streams.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::order::StreamSelection;
use super::run::AccountRun;
use crate::backup::error::{BackupError, Result};
use lifeboat_archive::internal::offline::{AccountRecord, StreamRecord};
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_files::{PRIVATE_MODE, write_atomically};

const FILE: &str = lifeboat_archive::internal::START_FILE;
const VERSION: u32 = 1;

/// The account when the first run of its backup began.
#[derive(Default, Deserialize)]
pub(crate) struct FirstRun {
    version: u32,
    /// The names of the streams, if they are known.
    streams: Option<Vec<String>>,
    /// The consumers of the streams whose positions were read.
    consumers: BTreeMap<String, Vec<ConsumerInfo>>,
    /// The streams that the first run did not save. A later run may have saved them before it was interrupted too.
    #[serde(default)]
    unsaved: BTreeSet<String>,
}

impl FirstRun {
    /// Records this run as the first one, unless streams are saved already. Otherwise gives the selected consumers the
    /// positions of the first run, as far as they are known.
    pub(crate) fn begin(
        directory: &Path,
        record: &AccountRecord,
        earlier: Option<&AccountRecord>,
        selection: &mut StreamSelection,
    ) -> Result<Self> {
        let path = directory.join(FILE);
        let write =
            |first: &Self| (first.write(directory)).map_err(BackupError::io("writing", &path));
        let first = match earlier {
            Some(earlier) => Self::of_finished(earlier),
            None if record.streams.is_empty() => {
                write(&Self {
                    streams: Some(selection.all.clone()),
                    consumers: selection.consumers.clone(),
                    ..Self::default()
                })?;
                Self::default()
            }
            None => {
                let mut first = Self::read(&path).unwrap_or_default();
                let names = selection.all.iter().cloned();
                (first.unsaved).extend(names.filter(|name| !record.streams.contains_key(name)));
                write(&first)?;
                first
            }
        };
        selection.consumers.extend(first.consumers.clone());
        Ok(first)
    }

    /// Without a readable file, [`AccountRun::report_moved_jobs`] assumes that every consumer has advanced.
    fn read(path: &Path) -> Option<Self> {
        let first: Self = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
        (first.version == VERSION).then_some(first)
    }

    fn of_finished(record: &AccountRecord) -> Self {
        let streams = record.streams.iter();
        let existed = streams.filter(|(_, stream)| **stream != StreamRecord::CreatedLater);
        Self {
            streams: Some(existed.map(|(name, _)| name.clone()).collect()),
            ..Self::default()
        }
    }

    /// Replaces the file at once, so that an interruption keeps what it had.
    fn write(&self, directory: &Path) -> io::Result<()> {
        let position = |info: &ConsumerInfo| {
            json!({
                "name": info.name,
                "created": info.created,
                "delivered": info.delivered,
                "ack_floor": info.ack_floor,
                "num_ack_pending": info.num_ack_pending,
            })
        };
        let consumers: BTreeMap<_, Vec<Value>> = (self.consumers.iter())
            .map(|(stream, infos)| (stream, infos.iter().map(position).collect()))
            .collect();
        let first = json!({
            "version": VERSION,
            "streams": self.streams,
            "consumers": consumers,
            "unsaved": self.unsaved,
        });
        write_atomically(
            &directory.join(FILE),
            first.to_string().as_bytes(),
            PRIVATE_MODE,
        )
    }

    /// Removes the file, because the `nats` CLI rejects files beside the directories of streams.
    pub(crate) fn end(directory: &Path) -> Result<()> {
        let path = directory.join(FILE);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(BackupError::io("removing", &path)),
        }
    }

    fn may_have_had(&self, stream: &str) -> bool {
        (self.streams.as_ref()).is_none_or(|streams| streams.iter().any(|one| one == stream))
    }
}

impl AccountRun<'_> {
    /// Reports the streams of later runs whose consumers may have passed jobs on to a stream of an earlier run.
    pub(crate) fn report_moved_jobs(&mut self, first: &FirstRun) {
        let saved = || self.summary.record.saved();
        let receivers: Vec<_> =
            (saved().filter(|name| self.has_received_since_earlier_run(name))).collect();
        let is_late = |name: &&str| {
            (self.summary.streams.contains_key(*name) || first.unsaved.contains(*name))
                && first.may_have_had(name)
                && !first.consumers.contains_key(*name)
        };
        let mut reports = Vec::new();
        for name in saved().filter(is_late) {
            if let Some(receiver) = receivers.iter().find(|receiver| **receiver != name)
                && self.has_finished_jobs(name)
            {
                reports.push(format!(
                    "stream {name} was saved in a later run than {receiver}, which has received messages since: jobs that \
                     moved from {name} in between can be in neither. Back up the account to a new directory"
                ));
            }
        }
        reports.into_iter().for_each(|report| self.report(report));
    }

    /// Whether the backup of a stream shows that consumers have worked.
    fn has_finished_jobs(&self, name: &str) -> bool {
        let Some(manifest) = self.manifest(name) else {
            return true;
        };
        if self.selection.is_queue(name) {
            return manifest.last_sequence > manifest.messages;
        }
        match self.summary.streams.get(name) {
            Some(saved) => (saved.consumers.iter()).any(|one| one.state.delivered.consumer > 0),
            None => {
                !manifest.missing_consumers.is_empty()
                    || (manifest.consumers.iter()).any(|one| one.delivered.consumer > 0)
            }
        }
    }

    /// Whether clients may have published to a stream between its backup by an earlier run and the start of this run.
    fn has_received_since_earlier_run(&self, name: &str) -> bool {
        let Some(now) = self.selection.infos.get(name) else {
            return false;
        };
        let subjects = now.config["subjects"].as_array();
        !self.summary.streams.contains_key(name)
            && subjects.is_some_and(|subjects| !subjects.is_empty())
            && (self.manifest(name)).is_some_and(|saved| saved.last_sequence < now.state.last_seq)
    }
}
