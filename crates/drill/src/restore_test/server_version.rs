//! The server version for a backup that names none.

use lifeboat_engine::internal::backup::MESSAGE_ARCHIVES_SINCE;
use lifeboat_harness::{DEFAULT_VERSION, KNOWN_VERSIONS};
use semver::Version;

/// The newest version that writes the archive format. Up to 2.14, servers write block archives.
pub fn likely_version(is_block: bool) -> Version {
    let known = KNOWN_VERSIONS.iter();
    let older =
        known.filter(|version| **version < MESSAGE_ARCHIVES_SINCE && version.pre.is_empty());
    let newest = older.max().filter(|_| is_block);
    newest.cloned().unwrap_or(DEFAULT_VERSION)
}
