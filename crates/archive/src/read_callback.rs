//! The callback that reports how many bytes of an archive were read.

use std::io::{self, Read};
use std::sync::Arc;

/// Receives the number of bytes read since the last call. An error stops the reading.
pub type ReadCallback = Arc<dyn Fn(u64) -> io::Result<()> + Send + Sync>;

pub(super) struct CountingReader<R> {
    input: R,
    on_read: Option<ReadCallback>,
}

impl<R> CountingReader<R> {
    pub(super) fn new(input: R, on_read: Option<ReadCallback>) -> Self {
        Self { input, on_read }
    }
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        if let Some(on_read) = &self.on_read {
            on_read(count as u64)?;
        }
        Ok(count)
    }
}
