//! Keeps servers from learning the proxies of other nodes, through which they would bypass a partition.
//!
//! A server that accepts a gateway connection sends its own addresses for all third regions. No setting prevents that. It
//! sends no messages in that direction, so the bytes consist of lines.

use bytes::{Bytes, BytesMut};
use serde_json::Value;

const GOSSIP_COMMAND: u64 = 1;

/// Removes the complete lines from a buffer, and returns those that are no gossip.
pub(super) fn take_without_gossip(buffer: &mut BytesMut) -> Bytes {
    let mut kept = BytesMut::new();
    while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
        let line = buffer.split_to(end + 1);
        if !is_gossip(&line) {
            kept.extend_from_slice(&line);
        }
    }
    kept.freeze()
}

fn is_gossip(line: &[u8]) -> bool {
    line.strip_prefix(b"INFO ")
        .and_then(|json| serde_json::from_slice::<Value>(json).ok())
        .is_some_and(|info| info["gateway_cmd"] == GOSSIP_COMMAND)
}
