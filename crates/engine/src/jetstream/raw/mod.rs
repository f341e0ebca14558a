//! A small client that sends and returns headers as they are.
//!
//! async-nats keeps headers in a hash map, trims their values, and disconnects on one that is not UTF-8. A backup needs their
//! bytes. This client never reconnects, because its callers have another way to read.

mod client;
mod frames;
mod handshake;

pub(super) use client::RawClient;
pub(super) use frames::RawMessage;
