//! `[workload]`: what publishers send while the steps run, and how consumers react.

use schemars::JsonSchema;
use serde::Deserialize;

use super::at::{At, Result};
use super::stream::StreamSpec;
use super::values::Size;
use super::workers::Workers;
use lifeboat_model::internal::config::allows_batches;

/// High enough to measure a write outage of a tenth of a second.
const RATE: u64 = 200;
/// The same for messages that exceed the default limit of servers, which would fill a disk within a minute.
const RATE_OF_LARGE: u64 = 20;
const MAX_RATE: u64 = 100_000;
const PAYLOAD_BYTES: u64 = 1 << 10;
const MAX_PAYLOAD_BYTES: u64 = 8 << 20;
/// The default `max_payload` of servers, and the part of it that headers need.
const SERVER_MAX_PAYLOAD: usize = 1 << 20;
const HEADER_BYTES: usize = 4 << 10;
/// The most that the headers of the workload need.
const OWN_HEADER_BYTES: usize = 256;
/// The default limit of servers for the messages of an atomic batch.
const MAX_BATCH: u64 = 1000;
/// The bytes that a client publishes or pulls at once. Servers disconnect clients that have 64 MiB pending.
const BYTES_AT_ONCE: usize = 16 << 20;

/// The publishers of every stream. Consumers read everything.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WorkloadTable {
    /// Messages per second and stream; with 0 only steps publish [default: 200, or 20 from a size of 1MiB on]
    #[schemars(range(max = MAX_RATE))]
    rate: Option<At<u64>>,
    /// Payload size of a message, at most 8MiB [default: 1KiB]
    size: Option<At<Size>>,
    /// Let two clients compete for each message: both read the last sequence, and publish if it still is that. With `keys` or a limit per subject, it is the last sequence of a subject
    #[serde(default)]
    compare_and_set: bool,
    /// Publish atomic batches of this many messages to the streams with `allow_atomic`
    #[schemars(range(min = 2, max = MAX_BATCH))]
    batch: Option<At<u64>>,
    /// Percentage of the deliveries that workers reject, so that they come again at once. A third delivery always succeeds
    #[schemars(range(max = 100))]
    reject: Option<At<u64>>,
    /// Percentage that they reject with a delay of one second
    #[schemars(range(max = 100))]
    delay: Option<At<u64>>,
    /// Percentage that they abandon without a response, so that they come again after `ack_wait`
    #[schemars(range(max = 100))]
    abandon: Option<At<u64>>,
    /// Percentage that they terminate, so that they do not come again
    #[schemars(range(max = 100))]
    terminate: Option<At<u64>>,
}

/// How messages are published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublishMode {
    Append,
    CompareAndSet,
    /// In atomic batches of this size.
    Batch(u32),
}

impl PublishMode {
    /// Reads the fields of `[workload]` or of a step.
    pub fn resolve(
        compare_and_set: bool,
        batch: Option<&At<u64>>,
        payload_bytes: usize,
    ) -> Result<Self> {
        let Some(batch) = batch else {
            return Ok(if compare_and_set {
                Self::CompareAndSet
            } else {
                Self::Append
            });
        };
        if compare_and_set {
            return Err(batch.error("`batch` and `compare_and_set` exclude each other"));
        }
        let size = batch.in_range(2..=MAX_BATCH, "messages in a batch")?;
        if size * payload_bytes as u64 > BYTES_AT_ONCE as u64 {
            return Err(batch
                .error("a batch exceeds the limit of 16 MiB: lower it, or `size` in [workload]"));
        }
        Ok(Self::Batch(u32::try_from(size).unwrap_or(u32::MAX)))
    }

    /// The number of messages that one turn of a client should store.
    pub fn messages(self) -> u32 {
        match self {
            Self::Append | Self::CompareAndSet => 1,
            Self::Batch(size) => size,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Workload {
    /// Messages per second. With 0 only steps publish.
    pub rate: u32,
    pub payload_bytes: usize,
    /// The most messages that servers let a client have in flight.
    pub most_at_once: usize,
    mode: PublishMode,
    pub workers: Workers,
}

impl Workload {
    /// How it publishes to a stream.
    pub fn mode_of(self, stream: &StreamSpec) -> PublishMode {
        match self.mode {
            PublishMode::Batch(_) if !allows_batches(&stream.config) => PublishMode::Append,
            mode @ (PublishMode::Append | PublishMode::CompareAndSet | PublishMode::Batch(_)) => {
                mode
            }
        }
    }

    /// Returns the `max_payload` that servers need, if their default is too small.
    pub fn max_payload(self) -> Option<usize> {
        Some(self.payload_bytes + HEADER_BYTES).filter(|bytes| *bytes > SERVER_MAX_PAYLOAD)
    }

    /// Checks that the messages fit the `max_payload` of the servers and that of the account.
    pub fn check_payload(
        self,
        server: Option<usize>,
        account: Option<usize>,
    ) -> Result<(), String> {
        let limit = server.unwrap_or(SERVER_MAX_PAYLOAD);
        let (limit, size) = (
            account.map_or(limit, |own| own.min(limit)),
            self.payload_bytes,
        );
        if size + OWN_HEADER_BYTES <= limit {
            return Ok(());
        }
        Err(format!(
            "`max_payload` is {limit} bytes, but the workload needs {size}, and {OWN_HEADER_BYTES} for headers; lower \
             `size` in [workload]"
        ))
    }

    /// Reduces a number of messages that are in flight together, if they are large.
    pub fn at_once(self, messages: usize) -> usize {
        (BYTES_AT_ONCE / self.payload_bytes.max(1)).clamp(1, messages.min(self.most_at_once))
    }
}

impl WorkloadTable {
    pub fn resolve(&self, streams: &[StreamSpec]) -> Result<Workload> {
        let bytes = match &self.size {
            Some(size) if size.bytes() > MAX_PAYLOAD_BYTES => {
                return Err(size.error("message size exceeds the 8 MiB limit"));
            }
            Some(size) => size.bytes(),
            None => PAYLOAD_BYTES,
        };
        let rate = match &self.rate {
            Some(rate) => rate.in_range(0..=MAX_RATE, "messages per second")?,
            None if bytes >= SERVER_MAX_PAYLOAD as u64 => RATE_OF_LARGE,
            None => RATE,
        };
        let payload_bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        let is_atomic = |one: &StreamSpec| one.source.is_published() && allows_batches(&one.config);
        if let Some(batch) = self
            .batch
            .as_ref()
            .filter(|_| !streams.iter().any(is_atomic))
        {
            return Err(
                batch.error("no stream accepts batches: add `allow_atomic = true` to its `config`")
            );
        }
        Ok(Workload {
            rate: u32::try_from(rate).unwrap_or(u32::MAX),
            payload_bytes,
            mode: PublishMode::resolve(self.compare_and_set, self.batch.as_ref(), payload_bytes)?,
            workers: self.workers(streams)?,
            most_at_once: usize::MAX,
        })
    }

    fn workers(&self, streams: &[StreamSpec]) -> Result<Workers> {
        let fields = [&self.reject, &self.delay, &self.abandon, &self.terminate];
        let (mut shares, mut left) = ([0; 4], 100);
        for (share, field) in shares.iter_mut().zip(fields) {
            let Some(field) = field else { continue };
            if streams.iter().all(|stream| stream.consumers.is_empty()) {
                return Err(field.error("no stream has `consumers`, so there are no workers"));
            }
            *share = field.in_range(0..=100, "percent")?;
            if *share > left {
                return Err(field.error(
                    "`reject`, `delay`, `abandon` and `terminate` exceed 100 percent together",
                ));
            }
            left -= *share;
        }
        Ok(Workers(shares))
    }
}
