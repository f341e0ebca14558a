//! Server versions: the known ones, and how to parse them.

use semver::Version;

use crate::error::BinaryError;

/// The default version: the newest stable one that Lifeboat is tested with.
pub const DEFAULT_VERSION: Version = Version::new(2, 15, 1);

/// The stable versions that can be downloaded, oldest first, as of November 2026. Other versions can be requested
/// as well.
pub const KNOWN_VERSIONS: &[Version] = &[
    Version::new(2, 10, 25),
    Version::new(2, 10, 26),
    Version::new(2, 11, 0),
    Version::new(2, 11, 1),
    Version::new(2, 11, 2),
    Version::new(2, 11, 3),
    Version::new(2, 11, 4),
    Version::new(2, 11, 5),
    Version::new(2, 11, 6),
    Version::new(2, 11, 7),
    Version::new(2, 11, 8),
    Version::new(2, 11, 9),
    Version::new(2, 11, 10),
    Version::new(2, 11, 11),
    Version::new(2, 12, 0),
    Version::new(2, 12, 1),
    Version::new(2, 12, 2),
    Version::new(2, 12, 3),
    Version::new(2, 12, 4),
    Version::new(2, 12, 5),
    Version::new(2, 12, 6),
    Version::new(2, 12, 7),
    Version::new(2, 12, 8),
    Version::new(2, 14, 0),
    Version::new(2, 14, 1),
    Version::new(2, 14, 2),
    Version::new(2, 14, 3),
    Version::new(2, 14, 4),
    Version::new(2, 14, 5),
    Version::new(2, 14, 6),
    Version::new(2, 15, 0),
    Version::new(2, 15, 1),
];

/// The newest releases of the series that have later ones than [`KNOWN_VERSIONS`]. Only the releases of the NATS
/// project have them, not the Python package.
const NEWER_RELEASES: &[Version] = &[
    Version::new(2, 10, 29),
    Version::new(2, 11, 17),
    Version::new(2, 12, 15),
    Version::new(2, 14, 10),
    Version::new(2, 15, 3),
];

/// Returns a release of the same series that is newer than all its [`KNOWN_VERSIONS`] and than `version`, if one is
/// known to exist.
///
/// ```
/// use lifeboat_harness::{choose_version, newer_release};
///
/// let newer = newer_release(&choose_version("2.12").unwrap()).unwrap();
/// assert_eq!(newer.to_string(), "2.12.15");
/// assert_eq!(newer_release(&newer), None);
/// ```
pub fn newer_release(version: &Version) -> Option<Version> {
    let series = (version.major, version.minor);
    let mut releases = NEWER_RELEASES.iter();
    releases
        .find(|release| (release.major, release.minor) == series && *release > version)
        .cloned()
}

/// Parses a version number, with or without a leading `v`.
///
/// # Errors
/// [`BinaryError::BadVersion`] if the text is not a version number.
///
/// ```
/// assert_eq!(lifeboat_harness::parse_version("v2.12.8").unwrap().minor, 12);
/// assert!(lifeboat_harness::parse_version("latest").is_err());
/// ```
pub fn parse_version(text: &str) -> Result<Version, BinaryError> {
    let text = text.trim();
    Version::parse(without_prefix(text)).map_err(|_| BinaryError::BadVersion {
        text: text.to_owned(),
    })
}

/// Parses a version number, or a series such as `2.12`, which selects the newest of its [`KNOWN_VERSIONS`].
///
/// The result for a series changes as new versions become known. Where it must not, use [`parse_version`].
///
/// # Errors
/// [`BinaryError::UnknownVersion`] if the text is neither, or the series has no known version.
///
/// ```
/// assert_eq!(lifeboat_harness::choose_version("2.10").unwrap().to_string(), "2.10.26");
/// assert!(lifeboat_harness::choose_version("2.99").is_err());
/// ```
pub fn choose_version(text: &str) -> Result<Version, BinaryError> {
    let text = text.trim();
    parse_version(text).or_else(|_| {
        newest_of_series(without_prefix(text)).ok_or_else(|| BinaryError::UnknownVersion {
            text: text.to_owned(),
        })
    })
}

fn without_prefix(text: &str) -> &str {
    text.strip_prefix('v').unwrap_or(text)
}

/// Returns the newest known version of a series such as `2.12`.
fn newest_of_series(series: &str) -> Option<Version> {
    let (major, minor) = series.split_once('.')?;
    let series = (major.parse::<u64>().ok()?, minor.parse::<u64>().ok()?);
    let known = KNOWN_VERSIONS.iter();
    known
        .filter(|version| (version.major, version.minor) == series)
        .max()
        .cloned()
}
