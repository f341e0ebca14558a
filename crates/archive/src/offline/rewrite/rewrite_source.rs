//! A backup that is written again in another archive format, under another name or with another configuration.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::num::NonZeroU64;
use std::path::Path;
use std::thread;

use serde_json::{Map, Value};
use time::OffsetDateTime;

use crate::offline::backup_files::BackupFiles;
use crate::offline::disk::digest::{DigestWriter, MessageDigest};
use crate::offline::error::{OfflineError, Result};
use crate::offline::info::deleted;
use crate::write::{IndexFile, write_message_frames, write_tar_with};
use crate::{
    Archive, ArchiveFormat, Consumer, Level, Message, MessageTotals, ReadCallback, Scan, Stream,
    StreamMeta, StreamState, is_valid_name, write_message_archive, write_tar,
};
use lifeboat_files::sync_file;
use lifeboat_model::internal::config::{ConsumerConfig, StreamConfig};
use lifeboat_model::internal::{Sequences, time_text};

/// What to change when a backup is written again.
#[derive(Debug, Clone)]
pub struct RewriteOptions {
    /// The archive format to write. It may be the current one, which compresses the archive again.
    pub format: ArchiveFormat,
    /// New name of the stream.
    pub rename: Option<String>,
    /// The stream's configuration. Required if the backup does not contain it.
    pub config: Option<Map<String, Value>>,
    /// Whether to change the stream to file storage. Servers restore a block archive of a stream with memory
    /// storage without its messages.
    pub file_storage: bool,
}

/// A backup that is written again: everything but its messages, which are read from its archive while writing.
pub struct RewriteSource {
    /// The archive that the messages are read from.
    pub archive: Archive,
    /// The result of its scan.
    pub scan: Scan,
    /// Totals of the messages to write.
    pub sums: MessageTotals,
    /// The stream's configuration and creation time.
    pub meta: StreamMeta,
    /// The stream's state.
    pub state: StreamState,
    /// Creation time of the new backup, in nanoseconds since 1970.
    pub made_at_ns: i64,
}

impl RewriteSource {
    /// Prepares an undamaged backup. Messages are read only if the scan has no totals.
    pub fn new(
        backup: &BackupFiles,
        mut scan: Scan,
        options: &RewriteOptions,
        on_read: Option<&ReadCallback>,
    ) -> Result<Self> {
        let archive = backup.require_archive()?.with_read_callback(on_read);
        let mut meta = read_meta(backup, options, &scan)?;
        if let Some(name) = &options.rename {
            rename(&mut meta, name)?;
        }
        if !is_valid_name(&meta.name) {
            return Err(OfflineError::invalid(meta.name, INVALID_NAME));
        }
        if options.file_storage {
            meta.config
                .insert(String::from("storage"), Value::from("file"));
        }
        if options.format == ArchiveFormat::Block && StreamConfig::of(&meta.config).is_in_memory() {
            let name = meta.name;
            return Err(OfflineError::MemoryStream { name });
        }
        if is_mirror(&meta.config) {
            // A restored mirror continues after its last message, so that it copies everything that its upstream
            // has. Servers up to 2.14 save the index after the blocks, with sequences published in between.
            scan.indexed_sequence = scan.last_sequence;
        }
        let sums = match scan.totals {
            Some(sums) => sums,
            None => sum_up(&archive, &scan.live)?,
        };
        if options.file_storage {
            raise_size_limit(&mut meta.config, sums.bytes);
        }
        let state = new_state(backup, &scan, sums);
        Ok(Self {
            archive,
            scan,
            sums,
            meta,
            state,
            made_at_ns: i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos())
                .unwrap_or(0),
        })
    }

    /// Adapts the configurations to a server that reads the files: a standalone server starts only streams and consumers with
    /// one replica, and no server reads the position of a consumer with memory storage.
    pub(crate) fn adapt_to_store(&mut self) {
        for consumer in &mut self.scan.consumers {
            consumer.config.shift_remove("mem_storage");
        }

        let consumers = self.scan.consumers.iter_mut();
        let configs = consumers.map(|consumer| &mut consumer.config);
        let replicated =
            configs.filter(|config| ConsumerConfig::of(&**config).stated_replicas() > Some(1));
        let is_replicated = StreamConfig::of(&self.meta.config).replicas() > 1;
        for config in replicated.chain(is_replicated.then_some(&mut self.meta.config)) {
            config.insert(String::from("num_replicas"), Value::from(1));
        }
    }

    /// Writes an archive of the given format. Calls `on_message` for every message.
    pub fn write<W: Write + Send + 'static>(
        &self,
        format: ArchiveFormat,
        output: W,
        on_message: &mut dyn FnMut(&Message<'_>),
    ) -> Result<W> {
        Ok(match format {
            ArchiveFormat::Block => write_tar(self.stream(), output, on_message)?,
            ArchiveFormat::Message => write_message_archive(self.stream(), output, on_message)?,
        })
    }

    /// Writes the smallest block archive: the messages, the consumers and the configuration, without an index.
    pub fn write_compact<W: Write + Send + 'static>(&self, output: W) -> Result<W> {
        let written = write_tar_with(self.stream(), IndexFile::Omitted, output, &mut |_| {});
        Ok(written?)
    }

    /// Writes a message archive with a limited number of messages and consumers in each frame. The output is flushed after each.
    pub fn write_small_frames<W: Write + Send + 'static>(
        &self,
        entries_per_frame: NonZeroU64,
        output: W,
    ) -> Result<W> {
        let written = write_message_frames(self.stream(), entries_per_frame, output, &mut |_| {});
        Ok(written?)
    }

    /// Writes an archive to a new file, syncs it, and compares it with this backup. Returns its scan, its SHA-256 and its
    /// size.
    ///
    /// # Errors
    /// Fails if the file can't be written, or differs from this backup when it is read.
    pub fn write_file(
        &self,
        format: ArchiveFormat,
        path: &Path,
        on_read: Option<&ReadCallback>,
    ) -> Result<(Scan, String, u64)> {
        let file = File::create_new(path).map_err(OfflineError::io("creating", path))?;
        let output = DigestWriter::new(BufWriter::new(file));
        let mut digest = MessageDigest::new();
        let output = self.write(format, output, &mut |message| digest.add(message))?;
        let (output, sha256, bytes) = output.finish();
        let file = output.into_inner().map_err(|error| error.into_error());
        let file = file.map_err(OfflineError::io("writing", path))?;
        let written = Archive::open(path)?.with_read_callback(on_read);
        let (synced, scan) = thread::scope(|scope| {
            let syncing = scope.spawn(|| sync_file(&file, path));
            let scan = self.compare_written(digest.finish(), &written);
            (syncing.join(), scan)
        });
        let synced = synced.unwrap_or_else(|_| Err(io::Error::other("the sync thread panicked")));
        synced.map_err(OfflineError::io("writing", path))?;
        Ok((scan?, sha256, bytes))
    }

    /// Returns the stream in the form that the archive writers accept.
    pub(crate) fn stream(&self) -> Stream<'_> {
        Stream {
            meta: &self.meta,
            state: &self.state,
            consumers: &self.scan.consumers,
            source: &self.archive,
            live: &self.scan.live,
            last_time_ns: self.sums.last_time_ns.unwrap_or(0),
            made_at_ns: self.made_at_ns,
        }
    }

    /// Reads the written archive and compares it with this backup. `digest` is the digest of all messages that
    /// were written. Returns its scan.
    pub(crate) fn compare_written(&self, digest: [u64; 4], written: &Archive) -> Result<Scan> {
        let differs = |difference: String| Err(OfflineError::WrittenDiffers { difference });
        // The first sequence is known, so messages that have expired since are not left out.
        let written = written.clone().starting_at(self.state.first_seq);
        let mut written_digest = MessageDigest::new();
        let scan = written.scan_with(Level::Content, &mut |message| written_digest.add(message))?;
        if let Some(defect) = scan.defects.serious().next() {
            return differs(defect.to_string());
        }
        if scan.live != self.scan.live || scan.last_sequence != self.state.last_seq {
            return differs(String::from("it contains other sequences"));
        }
        // A directory has its consumers in another order.
        let positions = |consumers: &[Consumer]| {
            let positions = consumers.iter().map(Consumer::position);
            let mut positions: Vec<_> = positions.collect();
            positions.sort_by(|a, b| a.name.cmp(&b.name));
            positions
        };
        if positions(&scan.consumers) != positions(&self.scan.consumers) {
            return differs(String::from("a consumer has another position"));
        }
        // Copied blocks also contain deleted messages.
        if scan.stats.messages != scan.live.len() {
            written_digest = MessageDigest::new();
            written.messages(Some(&scan.live), &mut |message| {
                written_digest.add(message);
                Ok(())
            })?;
        }
        if written_digest.finish() != digest {
            return differs(String::from("a message has other content"));
        }
        Ok(scan)
    }
}

/// Raises the size limit of a stream that gets file storage, if its messages exceed it there. The server would otherwise
/// evict the first ones. In memory, each message counts up to 18 bytes less.
pub fn raise_size_limit(config: &mut Map<String, Value>, bytes: u64) {
    let limit = StreamConfig::of(config).max_bytes();
    if limit.is_some_and(|limit| limit < bytes) {
        config.insert(String::from("max_bytes"), Value::from(bytes));
    }
}

/// Whether a stream with this configuration is a mirror.
pub fn is_mirror(config: &Map<String, Value>) -> bool {
    StreamConfig::of(config).is_mirror()
}

const INVALID_NAME: &str = "a stream can't have this name";

/// Renames the stream. Buckets are rejected: their subjects contain the bucket's name, and clients would not find
/// anything under another one.
fn rename(meta: &mut StreamMeta, name: &str) -> Result<()> {
    let reason = if meta.name.starts_with("KV_") || meta.name.starts_with("OBJ_") {
        "a bucket can't be renamed, because its subjects contain its name and stay as they are"
    } else if !is_valid_name(name) {
        INVALID_NAME
    } else {
        name.clone_into(&mut meta.name);
        meta.config.insert(String::from("name"), Value::from(name));
        return Ok(());
    };
    Err(OfflineError::invalid(format!("--rename {name}"), reason))
}

/// Reads the stream's metadata from the options, else from `backup.json`, else from the archive.
fn read_meta(backup: &BackupFiles, options: &RewriteOptions, scan: &Scan) -> Result<StreamMeta> {
    let config = options.config.as_ref().or_else(|| backup.config());
    let config = config.or_else(|| scan.meta.as_ref().map(|meta| &meta.config));
    let name = config.and_then(|config| config.get("name")?.as_str());
    let (Some(config), Some(name)) = (config, name) else {
        let path = backup.path.clone();
        return Err(OfflineError::MissingConfig { path });
    };
    Ok(StreamMeta {
        name: name.to_owned(),
        config: config.clone(),
        created: scan.meta.as_ref().and_then(|meta| meta.created.clone()),
    })
}

/// Computes the totals of the live messages. The scan has none if it also read deleted messages.
fn sum_up(archive: &Archive, live: &Sequences) -> Result<MessageTotals> {
    let mut sums = MessageTotals::default();
    archive.messages(Some(live), &mut |message| {
        sums.add(message);
        Ok(())
    })?;
    Ok(sums)
}

/// Returns the state of the stream, computed from the messages that the archive contains.
pub(crate) fn new_state(backup: &BackupFiles, scan: &Scan, sums: MessageTotals) -> StreamState {
    let reported = scan.state.clone().or_else(|| backup.state());
    let reported = reported.unwrap_or_default();
    // Messages that were published during the backup have used their sequences. Consumers that were saved later
    // than the messages have positions there.
    let (live, last_sequence) = (&scan.live, scan.indexed_sequence);
    let is_as_reported = (reported.messages, reported.last_seq) == (live.len(), last_sequence);
    StreamState {
        messages: live.len(),
        bytes: sums.bytes,
        first_seq: live
            .min()
            .unwrap_or(last_sequence.saturating_add(u64::from(last_sequence > 0))),
        first_ts: time_text(sums.first_time_ns),
        last_seq: last_sequence,
        // If the last message is deleted, only the reported state has its time.
        last_ts: if live.max() == Some(last_sequence)
            || reported.last_seq != last_sequence
            || reported.last_ts.is_empty()
        {
            time_text(sums.last_time_ns)
        } else {
            reported.last_ts
        },
        num_subjects: reported.num_subjects.filter(|_| is_as_reported),
        num_deleted: Some(deleted(scan)).filter(|deleted| *deleted > 0),
        consumer_count: scan.consumers.len() as u64,
    }
}
