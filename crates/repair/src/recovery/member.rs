//! Finds the streams that a recovery concerns, and reads what they and their backups have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytesize::ByteSize;
use serde_json::{Map, Value};

use super::request::{LossSource, StreamLoss, SystemStream};
use lifeboat_client::internal::StreamInfo;
use lifeboat_engine::internal::backup::{
    BackupError, Overrides, Result, StreamBackup, TargetAccount, has_marker, is_withdrawn,
    placeholder_of, saved_directories, take_snapshot,
};
use lifeboat_engine::internal::copies::UpstreamName;
use lifeboat_engine::internal::family::{CopyLink, snapshot_limit};

/// A damaged stream, one of its copies, or an upstream of a damaged copy.
pub(super) struct Member<'a> {
    pub(super) stream: &'a SystemStream,
    pub(super) target: &'a TargetAccount,
    /// The last backup before each accident, the oldest first.
    pub(super) backups: Vec<StreamBackup>,
    /// What the stream has now, or had when an interrupted replacement saved it.
    pub(super) running: Option<StreamBackup>,
    /// Its place for snapshots and merged backups.
    pub(super) scratch: PathBuf,
}

/// Returns the damaged streams, all of their copies, and the upstreams of the damaged ones.
pub(super) fn find_relatives(streams: &[SystemStream]) -> Vec<&SystemStream> {
    let damaged = streams.iter().filter(|stream| stream.loss.is_some());
    let mut labels: BTreeSet<_> = damaged.clone().map(|stream| &stream.label).collect();
    loop {
        let is_new_copy = |stream: &&SystemStream| {
            let mut upstreams = stream.upstreams.values();
            !labels.contains(&stream.label) && upstreams.any(|upstream| labels.contains(upstream))
        };
        let copies: Vec<_> = streams.iter().filter(is_new_copy).collect();
        if copies.is_empty() {
            break;
        }
        labels.extend(copies.into_iter().map(|copy| &copy.label));
    }
    labels.extend(damaged.flat_map(|stream| stream.upstreams.values()));
    streams
        .iter()
        .filter(|stream| labels.contains(&stream.label))
        .collect()
}

impl<'a> Member<'a> {
    /// Opens the backups of a stream.
    pub(super) async fn open(
        stream: &'a SystemStream,
        target: &'a TargetAccount,
        scratch: PathBuf,
    ) -> Result<Self> {
        std::fs::create_dir(&scratch).map_err(BackupError::io("creating", &scratch))?;
        let mut backups = Vec::new();
        if let Some(LossSource::Backups(directories)) =
            stream.loss.as_ref().map(|loss| &loss.source)
        {
            for directory in directories {
                backups.push(StreamBackup::open(directory).await?);
            }
        }
        Ok(Self {
            stream,
            target,
            backups,
            running: None,
            scratch,
        })
    }

    /// Reads the running stream. A healthy one is read only if its size is in proportion to that of the `largest_backup`.
    pub(super) async fn read_running(&mut self, largest_backup: u64) -> Result<()> {
        let Some(info) = self.info().filter(|info| !has_marker(&info.config)) else {
            if let Some(directory) = self.saved_streams().last() {
                self.running = Some(StreamBackup::open(directory).await?);
            }
            return Ok(());
        };
        if self.stream.loss.is_none() && info.state.bytes > snapshot_limit(largest_backup) {
            let size = ByteSize::b(info.state.bytes);
            return Err(BackupError::InvalidInput(format!(
                "that would copy {size} to this machine"
            )));
        }
        let directory = self.scratch.join("running");
        self.running =
            Some(take_snapshot(&self.target.connection, &self.stream.name, &directory).await?);
        Ok(())
    }

    pub(super) fn info(&self) -> Option<&'a StreamInfo> {
        self.target.stream(&self.stream.name)
    }

    pub(super) fn loss(&self) -> Option<&'a StreamLoss> {
        self.stream.loss.as_ref()
    }

    /// Whether a replacement has left it out of service.
    pub(super) fn is_interrupted(&self) -> bool {
        let is_unfinished =
            |info: &StreamInfo| has_marker(&info.config) || is_withdrawn(&info.config);
        self.placeholder().is_some() || self.info().is_some_and(is_unfinished)
    }

    pub(super) fn is_in_service(&self) -> bool {
        self.info().is_some() && !self.is_interrupted()
    }

    /// A restore merges the saved streams that a placeholder names.
    pub(super) fn placeholder(&self) -> Option<&'a StreamInfo> {
        self.target.stream(&placeholder_of(&self.stream.name))
    }

    /// Returns the directories in which interrupted replacements have saved it, the oldest first.
    pub(super) fn saved_streams(&self) -> Vec<PathBuf> {
        let mut directories = match self.placeholder() {
            Some(placeholder) => saved_directories(&placeholder.config),
            None => self
                .loss()
                .map(|loss| loss.saved_streams.clone())
                .unwrap_or_default(),
        };
        directories.retain(|directory| Path::is_dir(directory));
        directories
    }

    /// Returns its current settings, or else its saved ones.
    pub(super) fn config(&self) -> Result<Map<String, Value>> {
        let Some(newest) = self.running.as_ref().or(self.backups.last()) else {
            let reason = "neither a server nor a backup has it";
            return Err(BackupError::InvalidInput(String::from(reason)));
        };
        Overrides::default().apply(newest.config()?)
    }

    /// Returns the labels of its upstreams, by their keys. A restore point of an earlier release shows them only in its backups.
    pub(super) fn upstreams(&self) -> BTreeMap<String, String> {
        let mut upstreams = self.stream.upstreams.clone();
        let account = self
            .stream
            .label
            .strip_suffix(&self.stream.name)
            .unwrap_or_default();
        let config = self.config().unwrap_or_default();
        for upstream in UpstreamName::all_of(&config).filter(|upstream| upstream.api.is_none()) {
            upstreams.insert(upstream.header_key(), format!("{account}{}", upstream.name));
        }
        upstreams
    }

    /// Returns its links to an upstream whose messages can be compared.
    pub(super) fn links_to(&self, upstream: &str) -> Vec<CopyLink> {
        let upstreams = self.upstreams();
        let mut links = CopyLink::all_of(&self.config().unwrap_or_default());
        links.retain(|link| {
            upstreams
                .get(&link.upstream_key)
                .is_some_and(|label| label == upstream)
        });
        links
    }
}
