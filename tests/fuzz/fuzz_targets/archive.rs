//! Reads arbitrary bytes as an archive.

#![no_main]

use libfuzzer_sys::fuzz_target;
use lifeboat_fuzz::read;

fuzz_target!(|bytes: &[u8]| read(bytes.to_vec()));
