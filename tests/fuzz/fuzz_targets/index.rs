//! Decodes arbitrary bytes as an `index.db`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use lifeboat_archive::fuzzing;

fuzz_target!(|bytes: &[u8]| fuzzing::index(bytes));
