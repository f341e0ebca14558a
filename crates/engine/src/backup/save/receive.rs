//! Receives a snapshot. One thread writes the chunks to disk while another one decodes and checks them, so the
//! backup is verified shortly after the last chunk arrives.

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use serde_json::Value;
use tokio::sync::mpsc::{self, Receiver};

use crate::backup::Progress;
use crate::backup::blocking::{ChunkReader, join, run_blocking};
use crate::backup::error::{BackupError, Result};
use lifeboat_archive::internal::offline::{BackupMethod, DigestWriter, Staging, SyncingFile};
use lifeboat_archive::internal::{Archive, ReadCallback, Scan};
use lifeboat_client::internal::{Snapshot, StreamState};
use lifeboat_files::is_scratch;

/// Maximum number of bytes that wait for the disk or the decoder. It is more than the default window of any
/// server. At the limit chunks are no longer acknowledged, which slows down the server.
const MAX_BUFFERED_BYTES: usize = 16 << 20;

/// An archive that was received and scanned, with what the server reported about the stream.
pub(super) struct ReceivedArchive {
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    pub(super) sha256: String,
    pub(crate) scan: Scan,
    pub(crate) config: Value,
    pub(crate) state: Value,
    pub(super) decoded_state: StreamState,
    pub(super) method: BackupMethod,
}

impl ReceivedArchive {
    /// Becomes the repaired archive, if there is one. Its file takes the place of this one.
    pub(super) fn replace_with(&mut self, repaired: Option<Self>) -> Result<()> {
        if let Some(repaired) = repaired {
            let path = self.path.clone();
            let renamed = std::fs::rename(&repaired.path, &path);
            renamed.map_err(BackupError::io("replacing", &path))?;
            *self = Self { path, ..repaired };
        }
        Ok(())
    }
}

/// Receives a snapshot into a new file of an unfinished backup, and scans it at the same time.
pub(super) async fn receive(
    mut snapshot: Snapshot,
    stream: &str,
    staging: &Staging,
    chunk_bytes: usize,
    progress: &Arc<dyn Progress>,
) -> Result<ReceivedArchive> {
    let path = staging
        .path()
        .join(lifeboat_archive::internal::RECEIVED_FILE);
    let file = File::create_new(&path).map_err(BackupError::io("creating", &path))?;
    let capacity = (MAX_BUFFERED_BYTES / chunk_bytes.max(1)).clamp(4, 4096);
    let (to_disk, chunks) = mpsc::channel(capacity);
    let syncs_ahead = !is_scratch(&path);
    let writing = lifeboat_wait::spawn_blocking(move || write_chunks(file, chunks, syncs_ahead));
    let (to_scan, chunks) = mpsc::channel(capacity);
    let on_decoded = report_decoded(Arc::clone(progress));
    let scanning = lifeboat_wait::spawn_blocking(move || {
        let input = ChunkReader::new(chunks);
        Archive::scan_reader(input, on_decoded, &mut |_| {})
    });
    let received = async {
        while let Some(chunk) = snapshot.next_chunk().await? {
            // If the scan has failed, its result below contains the reason.
            let _ended = to_scan.send(chunk.clone()).await;
            if to_disk.send(chunk).await.is_err() {
                break;
            }
        }
        Ok(())
    }
    .await;
    drop((to_disk, to_scan));
    let written = join(writing).await;
    let scan = join(scanning).await;
    received.map_err(BackupError::request(format!("receiving {stream}")))?;
    let WrittenFile {
        file,
        sha256,
        bytes,
    } = written?.map_err(BackupError::io("writing", &path))?;
    staging.sync_at_commit(file, path.clone());
    let mut scan = scan?.map_err(|defect| BackupError::DamagedSnapshot {
        stream: stream.to_owned(),
        defect,
    })?;
    let state = snapshot.stream_state();
    let state = state.map_err(BackupError::request("reading the state of the stream"))?;
    if !scan.is_exact {
        let archive = Archive::open(&path)?.starting_at(state.first_seq);
        scan = run_blocking(move || archive.complete_scan(&mut scan).map(|()| scan)).await??;
    }
    Ok(ReceivedArchive {
        path,
        bytes,
        sha256,
        scan,
        config: snapshot.config,
        state: snapshot.state,
        decoded_state: state,
        method: BackupMethod::Snapshot,
    })
}

struct WrittenFile {
    file: File,
    sha256: String,
    bytes: u64,
}

/// Writes chunks to a file. If it `syncs_ahead`, the sync of the commit is short.
fn write_chunks(
    file: File,
    mut chunks: Receiver<Bytes>,
    syncs_ahead: bool,
) -> io::Result<WrittenFile> {
    let output: &mut dyn Write = if syncs_ahead {
        &mut SyncingFile::new(&file)
    } else {
        &mut &file
    };
    let mut output = DigestWriter::new(output);
    while let Some(chunk) = chunks.blocking_recv() {
        output.write_all(&chunk)?;
    }
    output.flush()?;
    let (_, sha256, bytes) = output.finish();
    Ok(WrittenFile {
        file,
        sha256,
        bytes,
    })
}

/// Returns a callback that reports the total number of decoded bytes.
fn report_decoded(progress: Arc<dyn Progress>) -> ReadCallback {
    let decoded = AtomicU64::new(0);
    Arc::new(move |bytes| {
        progress.done(decoded.fetch_add(bytes, Ordering::Relaxed) + bytes);
        Ok(())
    })
}
