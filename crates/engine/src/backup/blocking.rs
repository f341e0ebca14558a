//! Runs work on archives in other threads, and passes chunks to them.

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};
use lifeboat_wait::Task;
use tokio::sync::mpsc::Receiver;

use super::error::{BackupError, Result};

/// Waits for a blocking task. Converts a panic to an error.
pub async fn join<T: 'static>(task: Task<T>) -> Result<T> {
    task.await.map_err(|error| BackupError::Io {
        what: String::from("processing the archive"),
        source: io::Error::other(error),
    })
}

/// Runs blocking work in another thread. Converts a panic to an error.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    join(lifeboat_wait::spawn_blocking(work)).await
}

/// Reads chunks as one continuous input.
pub struct ChunkReader {
    chunks: Receiver<Bytes>,
    chunk: Bytes,
}

impl ChunkReader {
    pub fn new(chunks: Receiver<Bytes>) -> Self {
        let chunk = Bytes::new();
        Self { chunks, chunk }
    }
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.chunks.blocking_recv() {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let count = self.chunk.len().min(buffer.len());
        self.chunk.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
