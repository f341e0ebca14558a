//! `[workload]`: what publishers send while the steps run.

use schemars::JsonSchema;
use serde::Deserialize;

use super::at::{At, Result};
use super::values::Size;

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
/// The bytes that a client publishes or pulls at once. Servers disconnect clients that have 64 MiB pending.
const BYTES_AT_ONCE: usize = 16 << 20;

/// The publishers of every stream. Consumers read everything.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct WorkloadTable {
    /// Messages per second and stream; with 0 only steps publish [default: 200, or 20 from a size of 1MiB on]
    #[schemars(range(max = MAX_RATE))]
    rate: Option<At<u64>>,
    /// Payload size of a message, at most 8MiB [default: 1KiB]
    size: Option<At<Size>>,
}

#[derive(Debug, Clone, Copy)]
pub struct Workload {
    /// Messages per second. With 0 only steps publish.
    pub rate: u32,
    pub payload_bytes: usize,
    /// The most messages that servers let a client have in flight.
    pub(crate) most_at_once: usize,
}

impl Workload {
    /// Returns the `max_payload` that servers need, if their default is too small.
    pub(crate) fn max_payload(self) -> Option<usize> {
        Some(self.payload_bytes + HEADER_BYTES).filter(|bytes| *bytes > SERVER_MAX_PAYLOAD)
    }

    /// Checks that the messages fit the `max_payload` of the servers and that of the account.
    pub(crate) fn check_payload(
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
    pub(crate) fn at_once(self, messages: usize) -> usize {
        (BYTES_AT_ONCE / self.payload_bytes.max(1)).clamp(1, messages.min(self.most_at_once))
    }
}

impl WorkloadTable {
    pub(crate) fn resolve(&self) -> Result<Workload> {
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
        Ok(Workload {
            rate: u32::try_from(rate).unwrap_or(u32::MAX),
            payload_bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
            most_at_once: usize::MAX,
        })
    }
}
