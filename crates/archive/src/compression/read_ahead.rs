//! Decodes the chunks of a large archive on their own thread, a few ahead of the reader. This way one core decodes while
//! another one computes hashes, and memory use does not depend on the size of the archive.

use std::io;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{self, JoinHandle};

/// Number of chunks that are decoded in advance. Most chunks have 1 MiB, the largest 4 MiB.
const CHUNKS_AHEAD: usize = 4;

/// The chunks of an iterator that runs on another thread, up to its first error.
pub(super) struct ReadAhead<T> {
    /// `None` only while this is dropped.
    chunks: Option<Receiver<io::Result<T>>>,
    thread: Option<JoinHandle<()>>,
}

impl<T: Send + 'static> ReadAhead<T> {
    pub(super) fn start(
        source: impl Iterator<Item = io::Result<T>> + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, chunks) = sync_channel(CHUNKS_AHEAD);
        let decode = move || {
            for chunk in source {
                let has_failed = chunk.is_err();
                // Sending fails if the reader was dropped.
                if sender.send(chunk).is_err() || has_failed {
                    break;
                }
            }
        };
        let builder = thread::Builder::new().name(String::from("decode"));
        Ok(Self {
            chunks: Some(chunks),
            thread: Some(builder.spawn(decode)?),
        })
    }
}

impl<T> Iterator for ReadAhead<T> {
    type Item = io::Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Ok(chunk) = self.chunks.as_ref()?.recv() {
            return Some(chunk);
        }
        // A panic must not be mistaken for the end of the archive.
        let has_panicked = self.thread.take()?.join().is_err();
        has_panicked.then(|| Err(io::Error::other("the decoder panicked")))
    }
}

impl<T> Drop for ReadAhead<T> {
    fn drop(&mut self) {
        self.chunks = None;
        // Waiting for the thread ensures that the file is closed. A panic was already printed.
        let _ended = self.thread.take().map(JoinHandle::join);
    }
}
