//! Writes a message archive: the state, the consumers, the messages and the closing entry.

use std::io::Write;
use std::num::NonZeroU64;

use serde::Serialize;
use serde_json::Value;

use super::super::compression::FrameWriter;
use super::super::consumer::Consumer;
use super::super::error::{ArchiveError, Result};
use super::super::message::Message;
use super::super::stream_state::StreamState;
use super::entry::{CONSUMERS, ConsumerEntry, Entry, MAGIC, STATE};

/// Writes a message archive in S2 frames, message by message.
pub struct MessageArchiveWriter<W> {
    output: FrameWriter<W>,
    header: Vec<u8>,
    made_at_ns: i64,
    entries: u64,
    entries_per_frame: NonZeroU64,
}

fn failed() -> impl FnOnce(std::io::Error) -> ArchiveError {
    ArchiveError::io("writing the message archive")
}

impl<W: Write + Send + 'static> MessageArchiveWriter<W> {
    /// Begins the archive of a stream with this state and these consumers. `made_at_ns` is the time of the
    /// archive, in nanoseconds since 1970.
    ///
    /// # Errors
    /// Fails if the output can't be written.
    pub fn begin(
        output: W,
        state: &StreamState,
        consumers: &[Consumer],
        made_at_ns: i64,
    ) -> Result<Self> {
        Self::begin_framed(output, state, consumers, made_at_ns, NonZeroU64::MAX)
    }

    pub(crate) fn begin_framed(
        output: W,
        state: &StreamState,
        consumers: &[Consumer],
        made_at_ns: i64,
        entries_per_frame: NonZeroU64,
    ) -> Result<Self> {
        let mut writer = Self {
            output: FrameWriter::start(output).map_err(failed())?,
            header: Vec::new(),
            made_at_ns,
            entries: 0,
            entries_per_frame,
        };
        writer.output.write_all(MAGIC).map_err(failed())?;
        let state = StreamState {
            consumer_count: consumers.len() as u64,
            ..state.clone()
        };
        writer.json(STATE, &state)?;
        for consumer in consumers {
            let mut config = consumer.config.clone();
            // Servers read the name of an ephemeral consumer from its configuration.
            config
                .entry("name")
                .or_insert_with(|| Value::from(&*consumer.name));
            let entry = ConsumerEntry {
                config,
                state: &consumer.state,
            };
            writer.json(&format!("{CONSUMERS}{}", consumer.name), &entry)?;
        }
        Ok(writer)
    }

    fn json(&mut self, name: &str, value: &impl Serialize) -> Result<()> {
        let payload = serde_json::to_vec(value).map_err(|error| failed()(error.into()))?;
        self.entry(&Entry {
            time_ns: self.made_at_ns,
            sequence: 0,
            name: name.as_bytes(),
            headers: b"",
            payload: &payload,
        })
    }

    fn entry(&mut self, entry: &Entry<'_>) -> Result<()> {
        self.header.clear();
        entry.put_header(&mut self.header);
        for part in [&self.header, entry.headers, entry.payload] {
            self.output.write_all(part).map_err(failed())?;
        }
        self.entries += 1;
        if self.entries % self.entries_per_frame == 0 {
            self.output.end_frame().map_err(failed())?;
        }
        Ok(())
    }

    /// Adds a message. Its sequence must be higher than those of the previous messages.
    ///
    /// # Errors
    /// Fails if the output can't be written.
    pub fn message(&mut self, message: &Message<'_>) -> Result<()> {
        self.entry(&Entry {
            time_ns: message.time_ns,
            sequence: message.sequence,
            name: message.subject,
            headers: message.headers,
            payload: message.payload,
        })
    }

    /// Writes the closing entry and returns the output.
    ///
    /// # Errors
    /// Fails if the output can't be written.
    pub fn finish(mut self) -> Result<W> {
        self.entry(&Entry::default())?;
        self.output.finish().map_err(failed())
    }
}
