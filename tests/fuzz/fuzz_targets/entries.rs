//! Reads arbitrary bytes as the entries of a message archive.

#![no_main]

use libfuzzer_sys::fuzz_target;
use lifeboat_fuzz::read;

fuzz_target!(|bytes: &[u8]| read([&b"NATSARC1"[..], bytes].concat()));
