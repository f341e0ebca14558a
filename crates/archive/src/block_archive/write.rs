//! Writes the files of a block archive: into a tar, which all servers restore, or into a directory of a standalone
//! server's store.
//!
//! Sequences without a message have no record, as after a compaction by the server. Only if the last sequence of
//! the stream has no message, an erased record marks it as used.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use serde_json::{Map, Value};
use tar::{Builder, EntryType, Header};

use super::super::consumer::Consumer;
use super::super::consumer_state;
use super::super::cursor::put_uvarint;
use super::super::error::{ArchiveError, Result};
use super::super::message::Message;
use super::super::visitor::StreamMeta;
use super::hash::HashKey;
use super::index_write::IndexWriter;
use super::record::{MAX_RECORD_BYTES, put_erased, put_message};

/// Maximum size of a block with several messages. Servers use 8 MiB for streams without limits, and less for
/// others.
const MAX_BLOCK_BYTES: usize = 4 << 20;
/// Maximum gap between two sequences in a block. When servers start, they store each missing sequence inside a
/// block in memory, but none between blocks (`maxDeletes` of `SkipMsgs`).
const MAX_GAP: u64 = 64 << 10;

/// The key in a stream's configuration with the positions of its sources. They are written to `sources.db`, and not
/// to the metadata.
pub(crate) const SOURCE_INDEX_KEY: &str = "lifeboat_source_index";

/// Receives the files of a stream: their paths relative to the stream's directory, and their contents.
pub(crate) type FileSink<'a> = dyn FnMut(&str, &[u8]) -> Result<()> + 'a;

/// Writes the files of a stream and splits the messages into blocks.
pub(crate) struct BlockWriter<'a> {
    sink: &'a mut FileSink<'a>,
    stream: String,
    block: Vec<u8>,
    number: u64,
    key: HashKey,
    last_sequence: u64,
    last_time: i64,
    index: IndexWriter,
    /// Hash of the last record that the sink received.
    last_hash: [u8; 8],
    source_index: Option<Value>,
}

impl<'a> BlockWriter<'a> {
    pub(crate) fn begin(sink: &'a mut FileSink<'a>, meta: &StreamMeta) -> Result<Self> {
        let mut config = meta.config.clone();
        let source_index = config.shift_remove(SOURCE_INDEX_KEY);
        let content = metadata(&config, meta.created.as_deref(), None)?;
        let sum = HashKey::of_stream(&meta.name).sum(&content);
        sink("meta.inf", &content)?;
        sink("meta.sum", sum.as_bytes())?;
        Ok(Self {
            sink,
            stream: meta.name.clone(),
            block: Vec::new(),
            number: 1,
            key: HashKey::of_block(&meta.name, 1),
            last_sequence: 0,
            last_time: 0,
            index: IndexWriter::begin(&meta.config),
            last_hash: [0; 8],
            source_index,
        })
    }

    /// Leaves it to the server to build the index from the blocks.
    pub(crate) fn omit_index(&mut self) {
        self.index.omit();
    }

    /// Adds a message. Its sequence must be higher than those of the previous messages.
    pub(crate) fn message(&mut self, message: &Message<'_>) -> Result<()> {
        let length = message.stored_bytes();
        let sequence = message.sequence;
        if length > MAX_RECORD_BYTES as u64 || u16::try_from(message.subject.len()).is_err() {
            let what = format!("message {sequence}");
            let detail = format!(
                "its record of {length} bytes or its subject exceeds the limits of a block archive"
            );
            return Err(ArchiveError::unsupported(what, detail));
        }
        let length = usize::try_from(length).unwrap_or(MAX_RECORD_BYTES);
        self.start_block_if_needed(sequence, length)?;
        put_message(&mut self.block, message, self.key);
        self.index.message(self.number, message);
        self.last_sequence = sequence;
        self.last_time = message.time_ns;
        Ok(())
    }

    /// Copies a block or the index of another archive of the same stream.
    pub(crate) fn copy(&mut self, path: &str, content: &[u8]) -> Result<()> {
        (self.sink)(path, content)
    }

    /// Starts a new block if the record does not fit into the current one, or if the gap before it is too large.
    fn start_block_if_needed(&mut self, sequence: u64, length: usize) -> Result<()> {
        let is_full = self.block.len() + length > MAX_BLOCK_BYTES;
        let gap = sequence.saturating_sub(self.last_sequence);
        if !self.block.is_empty() && (is_full || gap > MAX_GAP) {
            self.write_block()?;
        }
        Ok(())
    }

    fn write_block(&mut self) -> Result<()> {
        (self.sink)(&format!("msgs/{}.blk", self.number), &self.block)?;
        if let Some(hash) = self.block.last_chunk() {
            self.last_hash = *hash;
        }
        self.block.clear();
        self.number += 1;
        self.key = HashKey::of_block(&self.stream, self.number);
        Ok(())
    }

    /// Writes the last block and the index. `last_sequence` is the last one that the stream used, even if its
    /// message is deleted.
    pub(crate) fn finish_blocks(&mut self, last_sequence: u64, last_time: i64) -> Result<()> {
        if last_sequence > self.last_sequence {
            self.index.omit();
            self.start_block_if_needed(last_sequence, 0)?;
            let time = last_time.max(self.last_time);
            put_erased(&mut self.block, last_sequence, time, self.key);
        }
        // A stream that never had a message gets no block, because 2.15 fails to encrypt an empty one.
        if !self.block.is_empty() {
            self.write_block()?;
        }
        if let Some(index) = self.index.finish(&self.stream, self.last_hash) {
            (self.sink)("msgs/index.db", &index)?;
        }
        if let Some(Value::Object(positions)) = &self.source_index {
            (self.sink)("sources.db", &source_index(positions, last_sequence))?;
        }
        Ok(())
    }

    /// Writes the consumers, which follow the blocks.
    pub(crate) fn consumers(self, consumers: &[Consumer]) -> Result<()> {
        for consumer in consumers {
            let name = &consumer.name;
            let content = metadata(&consumer.config, consumer.created.as_deref(), Some(name))?;
            let sum = HashKey::of_consumer(&self.stream, name).sum(&content);
            let state = consumer_state::encode(&consumer.state);
            (self.sink)(&format!("obs/{name}/meta.inf"), &content)?;
            (self.sink)(&format!("obs/{name}/meta.sum"), sum.as_bytes())?;
            (self.sink)(&format!("obs/{name}/o.dat"), &state)?;
        }
        Ok(())
    }
}

/// Encodes a `sources.db`: the version, the number of sources and the next sequence of the stream, then the name,
/// the position and the upstream's identity for each source.
fn source_index(positions: &Map<String, Value>, last_sequence: u64) -> Vec<u8> {
    let mut bytes = vec![1];
    bytes.extend((positions.len() as u64).to_le_bytes());
    bytes.extend(last_sequence.saturating_add(1).to_le_bytes());
    for (source, position) in positions {
        put_uvarint(&mut bytes, source.len() as u64);
        bytes.extend(source.as_bytes());
        put_uvarint(&mut bytes, position.as_u64().unwrap_or(0));
        // The identity is empty, because a restore changes it.
        put_uvarint(&mut bytes, 0);
    }
    bytes
}

/// Encodes a `meta.inf` (`FileStreamInfo`, `FileConsumerInfo`): the configuration with the creation time and the
/// name.
fn metadata(
    config: &Map<String, Value>,
    created: Option<&str>,
    name: Option<&str>,
) -> Result<Vec<u8>> {
    let mut metadata = config.clone();
    if let Some(created) = created {
        metadata.insert(String::from("Created"), Value::from(created));
    }
    if let Some(name) = name {
        metadata.insert(String::from("Name"), Value::from(name));
        metadata.entry("name").or_insert_with(|| Value::from(name));
    }
    serde_json::to_vec(&metadata)
        .map_err(|error| ArchiveError::io("writing metadata")(error.into()))
}

/// Adds a file to a tar. `time` is its modification time, in seconds since 1970.
pub(crate) fn append_file(
    tar: &mut Builder<impl Write>,
    time: u64,
    path: &str,
    content: &[u8],
) -> io::Result<()> {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_size(content.len() as u64);
    header.set_mode(0o600);
    header.set_mtime(time);
    tar.append_data(&mut header, path, content)
}

/// Writes a file and creates its directory. An existing file is not overwritten.
pub(crate) fn create_file(path: &Path, content: &[u8]) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)?;
    }
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(content)?;
    file.sync_all()
}
