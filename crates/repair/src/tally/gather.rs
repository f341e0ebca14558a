//! Opens the sources of a tally, and takes snapshots of the stream, its mirrors and its upstreams.

use std::path::Path;
use std::time::Duration;

use bytesize::ByteSize;
use futures_util::future::BoxFuture;
use lifeboat_wait::{Probe, until};

use super::count::Census;
use super::relatives::{Family, Relative};
use super::request::{Relatives, SavedSource, TallyRequest};
use super::result::{Count, SourceKind, Tally};
use super::source::Source;
use lifeboat_archive::internal::offline::{BackupFiles, Staging};
use lifeboat_client::internal::{Connection, ConsumerInfo, RequestError, StreamInfo};
use lifeboat_engine::internal::backup::{
    BackupError, Result, Slots, StreamBackup, run_blocking, take_snapshot,
};
use lifeboat_engine::internal::continuity::own_time_ns;
use lifeboat_engine::internal::family::snapshot_limit;
use lifeboat_model::internal::Sequences;

/// How long a restored copy gets to catch up with its upstreams.
const COPY_TIMEOUT: Duration = Duration::from_secs(20);

/// Takes the tallies of the streams of one account. It changes nothing on the servers.
pub struct AccountTally<'a> {
    connection: &'a Connection,
    /// Listed by the first tally that needs them.
    streams: tokio::sync::OnceCell<Vec<StreamInfo>>,
    /// A tally keeps a snapshot on disk, so large streams take turns.
    slots: Slots,
}

struct Sources<'a> {
    connection: &'a Connection,
    request: TallyRequest<'a>,
    scratch: &'a Path,
    opened: Vec<Source>,
    unread: Vec<String>,
    uncompared: Vec<String>,
}

impl<'a> AccountTally<'a> {
    pub fn new(connection: &'a Connection) -> Self {
        Self {
            connection,
            streams: tokio::sync::OnceCell::new(),
            slots: Slots::of_one_job(connection.round_trip()),
        }
    }

    /// Returns how many streams it can count at the same time, if they are small.
    pub fn capacity(&self) -> usize {
        self.slots.count()
    }

    /// Compares a stream with its sources.
    pub fn count(&'a self, request: TallyRequest<'a>) -> BoxFuture<'a, Count> {
        Box::pin(async move {
            match self.try_count(request).await {
                Ok(count) => count,
                Err(BackupError::Request {
                    source: RequestError::PublishDenied(subject),
                    ..
                }) => Count::Omitted(format!(
                    "a count needs the permission to publish to {subject}"
                )),
                Err(error) => Count::Failed(error.to_string()),
            }
        })
    }

    async fn try_count(&self, request: TallyRequest<'_>) -> Result<Count> {
        let stream = request.stream;
        let info = self.connection.leader_info(stream).await;
        let info = info.map_err(BackupError::request(format!("reading stream {stream}")))?;
        let saved_bytes = request.sources.iter().map(archive_bytes);
        let _slots = self
            .slots
            .take(saved_bytes.fold(info.state.bytes, u64::max))
            .await;
        let staging = Staging::create_scratch(request.work_directory)?;
        let mut sources = Sources {
            connection: self.connection,
            request,
            scratch: staging.path(),
            opened: Vec::new(),
            unread: Vec::new(),
            uncompared: Vec::new(),
        };
        sources.open_saved().await;
        if let Some(republication) = request.republication {
            if let Some(reason) = sources.describe_excess(&info) {
                return Ok(Count::Omitted(reason));
            }
            for source in std::mem::take(&mut sources.opened) {
                let selection = republication.selection.clone();
                sources.opened.push(source.select(selection).await?);
            }
        } else {
            // These come first, so that they have no message that is newer than the snapshot of the stream.
            sources.add_relatives(&info, self.streams().await?).await?;
        }

        let snapshot = sources.take_snapshot(stream).await?;
        let later_consumers = self.list_workers(&info).await;
        let mut tally = sources.compare_with(snapshot, later_consumers).await?;
        keep_mirrors(&mut tally, staging.path(), request.work_directory)?;
        Ok(Count::Taken(Box::new(tally)))
    }

    /// Without an answer, the consumers in the snapshot of a queue decide alone.
    async fn list_workers(&self, stream: &StreamInfo) -> Vec<ConsumerInfo> {
        if !stream.settings().is_queue() {
            return Vec::new();
        }
        let list = self.connection.list_consumers(stream.name()).await;
        list.unwrap_or_default().infos
    }

    async fn streams(&self) -> Result<&[StreamInfo]> {
        let list = || async {
            let streams = self.connection.list_streams(|_| true).await;
            let streams = streams.map_err(BackupError::request("listing the streams"));
            streams.map(|streams| streams.infos)
        };
        Ok(self.streams.get_or_try_init(list).await?)
    }
}

impl Sources<'_> {
    async fn open_saved(&mut self) {
        let mut sources: Vec<_> = self.request.sources.iter().collect();
        sources.sort_by_key(|source| &source.kind);
        for source in sources {
            match StreamBackup::open_unhashed(&source.directory).await {
                Ok(backup) => self.opened.push(Source::whole(source.kind.clone(), backup)),
                Err(error) => self
                    .unread
                    .push(format!("{}: {error}", source.directory.display())),
            }
        }
    }

    async fn add_relatives(&mut self, stream: &StreamInfo, account: &[StreamInfo]) -> Result<()> {
        if stream.settings().is_queue() {
            return Ok(());
        }
        let end_ns = self.end_ns();
        let family = Family {
            stream,
            account,
            window_ns: end_ns.map_or(0, |end_ns| end_ns.saturating_add(1))..=self.request.began_ns,
        };

        if self.request.relatives != Relatives::Upstreams {
            for mirror in family.mirrors() {
                self.add_relative(mirror).await?;
            }
            self.add_damaged_sequences_to_mirrors();
        }
        if self.request.relatives == Relatives::All {
            self.uncompared
                .extend(family.sourcing_streams().map(|name| {
                    format!(
                        "{name}, which has it as a source, and can have messages that it has lost"
                    )
                }));
        }
        if end_ns.is_none() {
            return Ok(());
        }
        let mut upstreams = Vec::new();
        for upstream in family.upstreams() {
            match upstream {
                Ok(upstream) => upstreams.push(upstream),
                Err(reason) => self.uncompared.push(reason),
            }
        }
        if !upstreams.is_empty() && !self.wait_for_copies(&upstreams).await {
            let reason = "its upstreams, because it is still copying them";
            self.uncompared.push(reason.to_owned());
            return Ok(());
        }
        for upstream in upstreams {
            self.add_relative(upstream).await?;
        }
        Ok(())
    }

    /// A mirror has the sequences of its upstream, so it can have the messages that a salvage has found damaged.
    fn add_damaged_sequences_to_mirrors(&mut self) {
        let (mirrors, others): (Vec<_>, Vec<_>) =
            (self.opened.iter_mut()).partition(|source| source.kind.is_relative());
        let mut damaged = Sequences::new();
        for source in others {
            damaged |= source.backup.files.damaged_sequences();
        }
        for mirror in mirrors {
            mirror.messages |= &mirror.backup.scan.live & &damaged;
        }
    }

    /// Returns the time of the last message in the backups, or else in the salvages.
    fn end_ns(&self) -> Option<i64> {
        let end_of = |kind: SourceKind| {
            let sources = self.opened.iter().filter(|source| source.kind == kind);
            let backups = sources.map(|source| &source.backup);
            let ends = backups.map(|backup| backup.last_time_ns().or(backup.taken_at_ns()));
            ends.max().flatten()
        };
        end_of(SourceKind::Backup).or_else(|| end_of(SourceKind::Salvage))
    }

    async fn add_relative(&mut self, relative: Relative<'_>) -> Result<()> {
        let name = relative.info.name();
        if let Some(reason) = self.describe_excess(relative.info) {
            self.uncompared.push(format!("{name}, because {reason}"));
            return Ok(());
        }
        match self.take_snapshot(name).await {
            Ok(backup) => {
                let source = Source::whole(relative.kind, backup);
                self.opened.push(source.select(relative.filter).await?);
            }
            Err(error) => self.unread.push(format!("stream {name}: {error}")),
        }
        Ok(())
    }

    /// Says why a stream is too large for a snapshot, if it is.
    fn describe_excess(&self, stream: &StreamInfo) -> Option<String> {
        let sizes = self.opened.iter().map(|source| source.backup.bytes());
        let bytes = stream.state.bytes;
        (bytes > snapshot_limit(sizes.max().unwrap_or(0)))
            .then(|| format!("a count would copy {} to this machine", ByteSize::b(bytes)))
    }

    /// Returns whether the stream has heard from each upstream, and reports no lag.
    async fn wait_for_copies(&self, upstreams: &[Relative<'_>]) -> bool {
        // The mirror of a restored queue reports no lag for ten seconds before it takes the waiting jobs (measured on 2.15.1).
        let has_jobs = |upstream: &&Relative<'_>| {
            upstream.info.settings().is_queue()
                && upstream.info.state.messages > 0
                && upstream.filter.subjects.is_empty()
        };
        let queue_end = upstreams
            .iter()
            .find(has_jobs)
            .map_or(0, |queue| queue.info.state.last_seq);
        let caught_up = until(COPY_TIMEOUT, || async {
            let Ok(info) = self.connection.leader_info(self.request.stream).await else {
                return Probe::Pending(String::from("it has no leader"));
            };
            let links = info.mirror.iter().chain(&info.sources);
            let mut own = links.filter(|link| link.external.is_none());
            let is_behind = info.mirror.is_some() && info.state.last_seq < queue_end;
            if !is_behind && own.all(|link| link.last_seen().is_some() && link.lag == 0) {
                Probe::Ready(())
            } else {
                Probe::Pending(String::from("it is still copying"))
            }
        });
        caught_up.await.is_ok()
    }

    /// Two sources of a stream can have the same upstream, so a snapshot can exist already.
    async fn take_snapshot(&self, stream: &str) -> Result<StreamBackup> {
        let directory = self.scratch.join(stream);
        if directory.exists() {
            return StreamBackup::open_unhashed(&directory).await;
        }
        let snapshot = take_snapshot(self.connection, stream, &directory).await?;
        match snapshot.missing.first() {
            Some(lack) => Err(BackupError::InvalidInput(format!(
                "the snapshot of {stream} is incomplete: {lack}"
            ))),
            None => Ok(snapshot),
        }
    }

    async fn compare_with(
        self,
        snapshot: StreamBackup,
        later_consumers: Vec<ConsumerInfo>,
    ) -> Result<Tally> {
        let TallyRequest {
            beginning,
            began_ns,
            republication,
            ..
        } = self.request;
        let published = republication.map_or(0, |republication| republication.published);
        let max_payload = self.connection.max_payload() as u64;
        let (sources, scratch) = (self.opened, self.scratch.to_owned());
        let tally = run_blocking(move || {
            let census = Census {
                snapshot: &snapshot,
                later_consumers: &later_consumers,
                sources: &sources,
                beginning,
                began_ns,
                published,
                max_payload,
                now_ns: own_time_ns().unwrap_or(0),
                scratch: &scratch,
            };
            census.count()
        });
        Ok(Tally {
            unread: self.unread,
            uncompared: self.uncompared,
            ..tally.await??
        })
    }
}

/// A source that can't be opened is reported when it is read.
fn archive_bytes(source: &SavedSource) -> u64 {
    let files = BackupFiles::open(&source.directory).ok();
    let file = files.and_then(|files| files.archive_path.metadata().ok());
    file.map_or(0, |file| file.len())
}

/// A later step can replace a mirror, so the snapshot with its messages has to last.
fn keep_mirrors(tally: &mut Tally, scratch: &Path, work_directory: &Path) -> Result<()> {
    let seconds = own_time_ns().unwrap_or(0) / 1_000_000_000;
    let directories = tally.lacks.iter_mut().flat_map(|lack| &mut lack.directory);
    for directory in directories {
        if let Ok(mirror) = directory.strip_prefix(scratch) {
            let target = work_directory.join(format!("saved-{}-{seconds}", mirror.display()));
            std::fs::rename(&directory, &target).map_err(BackupError::io("creating", &target))?;
            *directory = target;
        }
    }
    Ok(())
}
