//! Computes the SHA-256 of large files in a separate thread.
//!
//! Without instructions for SHA-256, hashing is the slowest step of a transfer, so its thread should do nothing else.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::{io, mem, panic};

// On such processors, `ring` is twice as fast as `sha2`.
use ring::digest::{Context, Digest, SHA256};

/// The number of bytes that the thread receives at once. Smaller files need no thread.
const BATCH_BYTES: usize = 512 << 10;
const BATCHES_AHEAD: usize = 4;

#[derive(Default)]
pub(super) struct Hasher {
    batch: Vec<u8>,
    worker: Option<Worker>,
}

struct Worker {
    batches: SyncSender<Vec<u8>>,
    thread: JoinHandle<Context>,
}

impl Hasher {
    /// Fails if the thread can't be started.
    pub(crate) fn update(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some((filling, rest)) = bytes.split_at_checked(BATCH_BYTES - self.batch.len()) {
            self.batch.extend_from_slice(filling);
            self.send_batch()?;
            bytes = rest;
        }
        self.batch.extend_from_slice(bytes);
        Ok(())
    }

    fn send_batch(&mut self) -> io::Result<()> {
        let worker = match &self.worker {
            Some(worker) => worker,
            None => self.worker.insert(Worker::start()?),
        };
        let batch = mem::replace(&mut self.batch, Vec::with_capacity(BATCH_BYTES));
        worker.batches.send(batch).map_err(io::Error::other)
    }

    pub(crate) fn finish(self) -> Digest {
        let mut context = self
            .worker
            .map_or_else(|| Context::new(&SHA256), Worker::finish);
        context.update(&self.batch);
        context.finish()
    }
}

impl Worker {
    fn start() -> io::Result<Self> {
        let (batches, receiver) = sync_channel::<Vec<u8>>(BATCHES_AHEAD);
        let hash = move || {
            let mut context = Context::new(&SHA256);
            receiver.iter().for_each(|batch| context.update(&batch));
            context
        };
        let thread = thread::Builder::new()
            .name(String::from("hash"))
            .spawn(hash)?;
        Ok(Self { batches, thread })
    }

    fn finish(self) -> Context {
        drop(self.batches);
        self.thread
            .join()
            .unwrap_or_else(|cause| panic::resume_unwind(cause))
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn digest_does_not_depend_on_the_sizes_of_writes() {
        let mut content = vec![0; 7 * BATCH_BYTES + 3];
        fastrand::Rng::with_seed(1).fill(&mut content);
        for length in [
            0,
            BATCH_BYTES - 1,
            BATCH_BYTES,
            BATCH_BYTES + 1,
            content.len(),
        ] {
            let expected = Sha256::digest(&content[..length]);
            for write_bytes in [1000, BATCH_BYTES, 3 * BATCH_BYTES + 1] {
                let mut hasher = Hasher::default();
                for bytes in content[..length].chunks(write_bytes) {
                    hasher.update(bytes).unwrap();
                }
                assert_eq!(
                    hasher.finish().as_ref(),
                    &expected[..],
                    "{length} by {write_bytes}"
                );
            }
        }
    }
}
