//! `servers list` and `servers fetch`: manages the `nats-server` binaries of drills.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use lifeboat_harness::{
    BinaryError, Cache, DEFAULT_VERSION, KNOWN_VERSIONS, ServerBinary, ServerRequest, ServerSource,
    choose_version,
};
use semver::Version;
use serde_json::Value;

use super::output::print_result;
use super::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{server_json, server_text};
use crate::ui::{self, TransferProgress};
use lifeboat_engine::internal::backup::Progress as _;

pub(super) fn list(as_json: bool) -> Outcome {
    let request = ServerRequest::from_env()?;
    let cached: BTreeMap<_, _> = Cache::open(request.cache.as_deref())?
        .list()
        .into_iter()
        .map(|server| (server.version.clone(), server))
        .collect();
    let mut versions: Vec<Version> = KNOWN_VERSIONS.to_vec();
    versions.extend(cached.keys().cloned());
    versions.sort();
    versions.dedup();
    let servers = || {
        versions
            .iter()
            .map(|version| (version, cached.get(version)))
    };
    let json = || servers().map(server_json).collect::<Value>();
    let text = || servers().map(server_text).collect::<Vec<_>>().join("\n");
    print_result(as_json, json, text)?;
    Ok(Exit::Done)
}

pub(super) async fn fetch(versions: &[String]) -> Outcome {
    // All versions are checked before the first download.
    let versions = versions.iter().map(|text| choose_version(text));
    let versions = versions.collect::<Result<Vec<_>, _>>()?;
    for version in versions {
        fetch_one(version).await?;
    }
    Ok(Exit::Done)
}

async fn fetch_one(version: Version) -> Result<(), Failure> {
    let request = ServerRequest {
        version: Some(version),
        ..ServerRequest::from_env()?
    };
    let server = with_progress(move |progress| request.fetch(progress)).await?;
    let action = if server.source == ServerSource::Cache {
        "already cached"
    } else {
        "downloaded"
    };
    ui::status(&format!("{server}: {action} (sha256 {})", server.sha256));
    ui::print(&server.path.display().to_string())?;
    Ok(())
}

/// Finds the server for drills and restore tests, and downloads it if necessary.
pub(super) async fn locate(request: ServerRequest) -> Result<ServerBinary, Failure> {
    let version = request.version.clone().unwrap_or(DEFAULT_VERSION);
    let cached = Cache::open(request.cache.as_deref())?.binary_path(&version);
    if request.path.is_none() && !request.offline && !cached.exists() {
        ui::status(&format!(
            "nats-server {version} is not cached: searching it in PATH, then downloading it"
        ));
    }
    with_progress(move |progress| request.locate_with(progress)).await
}

/// Calls a function that may download a server, and shows the progress of the download on a terminal.
async fn with_progress(
    find: impl FnOnce(&dyn Fn(u64, u64)) -> Result<ServerBinary, BinaryError> + Send + 'static,
) -> Result<ServerBinary, Failure> {
    let found = lifeboat_wait::spawn_blocking(move || {
        let bar = OnceCell::new();
        find(&|bytes, size| {
            let bar = bar.get_or_init(|| {
                let bar = TransferProgress::new(ui::can_draw(false));
                bar.phase("downloading", (size > 0).then_some(size));
                bar
            });
            bar.done(bytes);
        })
    });
    Ok(found.await??)
}
