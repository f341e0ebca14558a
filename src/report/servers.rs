//! Formats the server binaries in the cache.

use lifeboat_harness::{CachedServer, DEFAULT_VERSION};
use semver::Version;
use serde_json::{Value, json};

pub(crate) fn server_json((version, cached): (&Version, Option<&CachedServer>)) -> Value {
    json!({
        "version": version,
        "default": *version == DEFAULT_VERSION,
        "cached": cached.is_some(),
        "path": cached.map(|server| &server.path),
        "sha256": cached.and_then(|server| server.sha256.as_ref()),
    })
}

pub(crate) fn server_text((version, cached): (&Version, Option<&CachedServer>)) -> String {
    let mark = if *version == DEFAULT_VERSION {
        " (default)"
    } else {
        ""
    };
    let location = cached.map_or_else(
        || String::from("not cached"),
        |server| server.path.display().to_string(),
    );
    format!("{:<18} {location}", format!("{version}{mark}"))
}
