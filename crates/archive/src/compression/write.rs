//! Writes S2 frames of 1 MiB. Servers restore them faster than the smaller frames that they write themselves.
//! Compression runs on its own thread, so that one core reads while another one compresses. The output is flushed after each frame.

use std::io::{self, Write};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use super::frames::{COMPRESSED, UNCOMPRESSED, checksum};

/// Size of a frame's data. Servers read up to 4 MiB.
const FRAME_BYTES: usize = 1 << 20;
const FRAMES_AHEAD: usize = 4;
/// Compression is worth its time if it saves one in this many bytes.
const MIN_SAVING: usize = 32;
/// The most frames in a row that are stored without an attempt to compress them.
const MAX_SKIPPED_FRAMES: usize = 8;
const IDENTIFIER: &[u8] = b"\xff\x06\0\0S2sTwO";

pub(crate) struct FrameWriter<W> {
    data: Vec<u8>,
    /// `None` after the end or a failure.
    frames: Option<SyncSender<Vec<u8>>>,
    thread: Option<JoinHandle<io::Result<W>>>,
}

impl<W: Write + Send + 'static> FrameWriter<W> {
    pub(crate) fn start(mut output: W) -> io::Result<Self> {
        let (sender, frames) = sync_channel::<Vec<u8>>(FRAMES_AHEAD);
        let compress = move || {
            output.write_all(IDENTIFIER)?;
            let mut compressor = Compressor::default();
            while let Ok(data) = frames.recv() {
                write_frame(&mut output, &data, compressor.compress(&data).as_deref())?;
                output.flush()?;
            }
            Ok(output)
        };
        let builder = thread::Builder::new().name(String::from("compress"));
        Ok(Self {
            data: Vec::with_capacity(FRAME_BYTES),
            frames: Some(sender),
            thread: Some(builder.spawn(compress)?),
        })
    }

    fn send_frame(&mut self) -> io::Result<()> {
        let next = Vec::with_capacity(self.data.len());
        let data = std::mem::replace(&mut self.data, next);
        let sent = self.frames.as_ref().map(|frames| frames.send(data));
        match sent {
            Some(Ok(())) => Ok(()),
            // The thread has ended. Return its error.
            Some(Err(_)) | None => self
                .stop()
                .and(Err(io::Error::other("the compressor ended early"))),
        }
    }

    /// Ends the current frame before it is full.
    pub(crate) fn end_frame(&mut self) -> io::Result<()> {
        if self.data.is_empty() {
            return Ok(());
        }
        self.send_frame()
    }

    pub(crate) fn finish(mut self) -> io::Result<W> {
        self.end_frame()?;
        self.stop()
    }
}

impl<W> FrameWriter<W> {
    fn stop(&mut self) -> io::Result<W> {
        self.frames = None;
        match self.thread.take().map(JoinHandle::join) {
            Some(Ok(result)) => result,
            Some(Err(_)) => Err(io::Error::other("the compressor panicked")),
            None => Err(io::Error::other("the compressor failed earlier")),
        }
    }
}

/// Compresses frames. It tries fewer of them while they do not shrink, as with encrypted or compressed payloads.
#[derive(Default)]
struct Compressor {
    /// The number of attempts in a row that saved too little.
    failures: usize,
    frames_to_skip: usize,
}

impl Compressor {
    fn compress(&mut self, data: &[u8]) -> Option<Vec<u8>> {
        if self.frames_to_skip > 0 {
            self.frames_to_skip -= 1;
            return None;
        }
        let compressed = minlz::s2::encode(data);
        let saving = data.len().saturating_sub(compressed.len());
        if saving < data.len() / MIN_SAVING {
            self.frames_to_skip = self.failures.min(MAX_SKIPPED_FRAMES);
            self.failures += 1;
        } else {
            self.failures = 0;
        }
        (saving > 0).then_some(compressed)
    }
}

fn write_frame(output: &mut impl Write, data: &[u8], compressed: Option<&[u8]>) -> io::Result<()> {
    let (kind, content) = match compressed {
        Some(compressed) => (COMPRESSED, compressed),
        None => (UNCOMPRESSED, data),
    };
    let length = u32::try_from(content.len() + 4).unwrap_or(u32::MAX);
    let [a, b, c, _] = length.to_le_bytes();
    output.write_all(&[kind, a, b, c])?;
    output.write_all(&checksum(data).to_le_bytes())?;
    output.write_all(content)
}

impl<W: Write + Send + 'static> Write for FrameWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(FRAME_BYTES - self.data.len());
        self.data.extend_from_slice(&bytes[..length]);
        if self.data.len() == FRAME_BYTES {
            self.send_frame()?;
        }
        Ok(length)
    }

    /// Does nothing, because writing a partial frame would create small frames.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<W> Drop for FrameWriter<W> {
    fn drop(&mut self) {
        // A writer that is dropped before `finish` belongs to a failed operation. Waiting for the thread ensures that
        // the file is closed.
        let _result = self.stop();
    }
}

#[cfg(test)]
mod tests {
    use super::super::decode_all;
    use super::*;

    #[test]
    fn compression_resumes_after_random_data() {
        const RANDOM_FRAMES: usize = 60;
        let mut data = vec![0; (RANDOM_FRAMES + 30) * FRAME_BYTES];
        fastrand::Rng::with_seed(1).fill(&mut data[..RANDOM_FRAMES * FRAME_BYTES]);
        let mut writer = FrameWriter::start(Vec::new()).unwrap();
        writer.write_all(&data).unwrap();
        let frames = writer.finish().unwrap();

        let skipped = frames.len() / FRAME_BYTES - RANDOM_FRAMES;
        assert!((1..=MAX_SKIPPED_FRAMES).contains(&skipped), "{skipped}");
        assert!(decode_all(&frames, data.len()).unwrap() == data);
    }
}
