//! The `lifeboat` binary.

use std::io;
use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Drills start and end many threads. The allocator of glibc keeps the memory of ended ones.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> io::Result<ExitCode> {
    lifeboat::run()
}
