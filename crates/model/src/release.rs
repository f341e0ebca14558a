//! The release that writes a file, as manifests, points and results record it.
//!
//! Only the program knows its commit. A build script in this crate would rebuild all crates after every commit.

use std::sync::OnceLock;

const VERSION: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&str> = OnceLock::new();

/// States the commit of the program, which is empty if it is unknown. Only the first call counts.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// Returns the version, with the commit as build metadata if it is known: `0.1.1+2bcdf49`.
pub fn version() -> String {
    match COMMIT.get() {
        Some(commit) if !commit.is_empty() => format!("{VERSION}+{commit}"),
        Some(_) | None => VERSION.to_owned(),
    }
}
