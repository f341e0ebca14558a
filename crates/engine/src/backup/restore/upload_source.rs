//! The data of a restore as chunks: the archive as it is, or rewritten in a separate thread.

use std::fs::File;
use std::io::{self, Read as _, Write};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::pace::MESSAGES_PER_FRAME;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::plan::upload_form::ArchiveChoice;
use crate::backup::restore_job::RestoreJob;
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_archive::internal::offline::{RewriteOptions, RewriteSource};

/// Number of chunks that are prepared in advance.
const CHUNKS_AHEAD: usize = 8;

/// The data of a restore, and what its request contains.
pub struct UploadSource {
    pub state: Value,
    /// The size of the data in bytes, if known.
    pub total: Option<u64>,
    data: Data,
}

enum Data {
    File(File),
    Rewritten(Box<RewriteSource>, ArchiveFormat),
    Compact(Box<RewriteSource>),
    /// A message archive for a disk: see [`super::pace`].
    Paced(Box<RewriteSource>),
}

pub struct Chunk {
    pub bytes: Bytes,
    /// The number of frames that end in it, if the archive is written again.
    pub(super) frames: u64,
}

/// The most that the next chunks may have.
#[derive(Debug, Clone, Copy)]
pub struct ChunkLimit {
    pub bytes: usize,
    /// It applies only to a paced archive.
    pub(super) frames: u64,
}

impl UploadSource {
    /// Opens the archive. An archive that is rewritten may have to be read once before.
    pub(crate) async fn prepare(job: &RestoreJob<'_>) -> Result<Self> {
        let (backup, plan) = (job.backup, job.plan);
        if plan.rewrite_reason.is_none() {
            let path = &backup.files.archive_path;
            let file = File::open(path).map_err(BackupError::io("reading", path))?;
            let metadata = backup.files.metadata.as_ref();
            return Ok(Self {
                state: metadata.map_or(Value::Null, |metadata| metadata.state.clone()),
                total: file.metadata().ok().map(|meta| meta.len()),
                data: Data::File(file),
            });
        }
        let mut config = plan.config.clone();
        plan.sources.add_index(&mut config);
        let options = RewriteOptions {
            format: plan.format,
            rename: (plan.stream != backup.stream()).then(|| plan.stream.clone()),
            config: Some(config),
            file_storage: false,
        };
        let (files, mut scan) = (backup.files.clone(), backup.scan.clone());
        scan.consumers.clone_from(&plan.consumers);
        let read = move || RewriteSource::new(&files, scan, &options, None);
        let source = run_blocking(read).await??;
        let state = serde_json::to_value(&source.state).map_err(|error| BackupError::Io {
            what: String::from("encoding the state of the stream"),
            source: error.into(),
        })?;
        let data = match (plan.upload.form.archive, plan.format) {
            (ArchiveChoice::Compact, ArchiveFormat::Block) => Data::Compact(Box::new(source)),
            _ if plan.needs_pace() => Data::Paced(Box::new(source)),
            (_, format) => Data::Rewritten(Box::new(source), format),
        };
        Ok(Self {
            state,
            total: None,
            data,
        })
    }

    /// Starts to produce chunks. Each chunk keeps to the `limit` of that moment.
    pub fn start(self, limit: Arc<Mutex<ChunkLimit>>) -> Receiver<io::Result<Chunk>> {
        let (send, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let mut output = ChunkWriter {
            send: send.clone(),
            chunk: Vec::new(),
            frames: 0,
            is_paced: matches!(self.data, Data::Paced(_)),
            limit,
        };
        lifeboat_wait::spawn_blocking(move || {
            let written = match self.data {
                Data::File(mut file) => output.copy(&mut file).map(|()| output),
                Data::Rewritten(source, format) => source
                    .write(format, output, &mut |_| {})
                    .map_err(io::Error::other),
                Data::Compact(source) => source.write_compact(output).map_err(io::Error::other),
                Data::Paced(source) => source
                    .write_small_frames(MESSAGES_PER_FRAME, output)
                    .map_err(io::Error::other),
            };
            let result = written.and_then(|mut output| output.send_chunk());
            if let Err(error) = result {
                // The receiver may have been dropped, which ends up here as an error too.
                let _dropped = send.blocking_send(Err(error));
            }
        });
        chunks
    }
}

struct ChunkWriter {
    send: Sender<io::Result<Chunk>>,
    chunk: Vec<u8>,
    frames: u64,
    is_paced: bool,
    limit: Arc<Mutex<ChunkLimit>>,
}

impl ChunkWriter {
    fn size(&self) -> usize {
        self.limit.lock().bytes.max(1)
    }

    fn copy(&mut self, file: &mut File) -> io::Result<()> {
        loop {
            let size = self.size();
            self.chunk.reserve_exact(size);
            let read = io::Read::by_ref(file)
                .take(size as u64)
                .read_to_end(&mut self.chunk)?;
            if read == 0 {
                return Ok(());
            }
            self.send_chunk()?;
        }
    }

    /// Sends the buffered bytes.
    fn send_chunk(&mut self) -> io::Result<()> {
        if self.chunk.is_empty() {
            return Ok(());
        }
        let chunk = Chunk {
            bytes: Bytes::from(std::mem::take(&mut self.chunk)),
            frames: std::mem::take(&mut self.frames),
        };
        self.send
            .blocking_send(Ok(chunk))
            .map_err(|_| io::Error::other("the restore has ended"))
    }
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let free = self.size().saturating_sub(self.chunk.len());
        let count = bytes.len().min(free.max(1));
        self.chunk.reserve_exact(free);
        self.chunk.extend_from_slice(&bytes[..count]);
        if self.chunk.len() >= self.size() {
            self.send_chunk()?;
        }
        Ok(count)
    }

    /// A frame has ended.
    fn flush(&mut self) -> io::Result<()> {
        self.frames += 1;
        if self.is_paced && self.frames >= self.limit.lock().frames {
            self.send_chunk()?;
        }
        Ok(())
    }
}
