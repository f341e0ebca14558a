//! Decodes arbitrary bytes as a consumer's state (`o.dat`).

#![no_main]

use libfuzzer_sys::fuzz_target;
use lifeboat_archive::fuzzing;

fuzz_target!(|bytes: &[u8]| fuzzing::consumer(bytes));
