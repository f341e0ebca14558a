//! Keeps the work of clients between the runs of a resumed backup from being lost.
//!
//! A consumer can pass a job on to a stream that an earlier run has saved. The job is then in neither backup, unless the
//! consumer resumes where it was when the first run began. An unfinished backup therefore keeps these positions.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};

use super::account_order::StreamSelection;
use super::account_run::AccountRun;
use crate::backup::error::{BackupError, Result};
use crate::jetstream::ConsumerInfo;
use lifeboat_archive::offline::{AccountRecord, StreamRecord};

const FILE: &str = "lifeboat-start.json";
const VERSION: u32 = 1;

/// The account when the first run of its backup began.
#[derive(Default, Deserialize)]
pub(super) struct FirstRun {
    version: u32,
    /// The names of the streams, if they are known.
    streams: Option<Vec<String>>,
    /// The consumers of the streams whose positions were read.
    consumers: BTreeMap<String, Vec<ConsumerInfo>>,
}

impl FirstRun {
    /// Records this run as the first one, unless streams are saved already. Otherwise gives the selected consumers the
    /// positions of the first run, as far as they are known.
    pub(super) fn begin(
        directory: &Path,
        (record, earlier): (&AccountRecord, Option<&AccountRecord>),
        selection: &mut StreamSelection,
    ) -> Result<Self> {
        let path = directory.join(FILE);
        let first = match earlier {
            Some(earlier) => Self::of_finished(earlier),
            None if record.streams.is_empty() => {
                write(&path, selection).map_err(BackupError::io("writing", &path))?;
                Self::default()
            }
            None => Self::read(&path).unwrap_or_default(),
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

    /// Removes the file, because the `nats` CLI rejects files beside the directories of streams.
    pub(super) fn end(directory: &Path) -> Result<()> {
        let path = directory.join(FILE);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(BackupError::io("removing", &path)),
        }
    }

    fn may_have_had(&self, stream: &String) -> bool {
        (self.streams.as_ref()).is_none_or(|streams| streams.contains(stream))
    }
}

fn write(path: &Path, selection: &StreamSelection) -> io::Result<()> {
    let position = |info: &ConsumerInfo| {
        json!({
            "name": info.name,
            "created": info.created,
            "delivered": info.delivered,
            "ack_floor": info.ack_floor,
            "num_ack_pending": info.num_ack_pending,
        })
    };
    let streams = selection.consumers.iter();
    let consumers: BTreeMap<_, Vec<Value>> = streams
        .map(|(stream, infos)| (stream, infos.iter().map(position).collect()))
        .collect();
    let first = json!({ "version": VERSION, "streams": selection.all, "consumers": consumers });
    let mut file = fs::File::create(path)?;
    file.write_all(first.to_string().as_bytes())?;
    file.sync_all()
}

impl AccountRun<'_> {
    /// Reports the streams of this run whose consumers may have passed jobs on to a stream of an earlier run.
    pub(super) fn report_moved_jobs(&mut self, first: &FirstRun) {
        let mut kept = self.summary.record.saved();
        let Some(receiver) = kept.find(|name| self.has_received_since_earlier_run(name)) else {
            return;
        };
        let mut reports = Vec::new();
        for (name, saved) in &self.summary.streams {
            let manifest = &saved.manifest;
            let has_worked = match self.selection.is_queue(name) {
                true => manifest.last_sequence > manifest.messages,
                false => {
                    (saved.consumers.iter()).any(|consumer| consumer.state.delivered.consumer > 0)
                }
            };
            if has_worked && first.may_have_had(name) && !first.consumers.contains_key(name) {
                reports.push(format!(
                    "stream {name} was saved in a later run than {receiver}, which has received messages since: jobs that \
                     moved from {name} in between can be in neither. Back up the account to a new directory"
                ));
            }
        }
        drop(kept);
        reports.into_iter().for_each(|report| self.report(report));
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
