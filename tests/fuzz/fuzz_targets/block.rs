//! Reads arbitrary bytes as a block file, compressed or not.

#![no_main]

use libfuzzer_sys::fuzz_target;
use lifeboat_archive::fuzzing;

fuzz_target!(|bytes: &[u8]| fuzzing::block(bytes));
