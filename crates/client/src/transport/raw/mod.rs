//! A small client that sends headers as they are.
//!
//! async-nats keeps headers in a hash map, trims their values, and disconnects on one that is not UTF-8. A republished message needs
//! their bytes. This client never reconnects.

mod client;
mod frames;
mod handshake;

pub(crate) use client::RawClient;
