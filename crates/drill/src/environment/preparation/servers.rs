//! Finds the server binaries of a drill: releases, and the user's own builds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use lifeboat_harness::{ServerBinary, ServerRequest, ServerSource};
use semver::Version;

use super::settings::DrillSettings;
use lifeboat_spec::internal::{ClusterSpec, Setup};

/// Server binaries of the versions that a scenario names.
pub(crate) struct Servers {
    binaries: BTreeMap<Version, ServerBinary>,
    offline: bool,
}

impl Servers {
    /// Finds or downloads all versions before the drill starts.
    pub(crate) async fn find(
        setup: &Setup,
        upgrades: &BTreeSet<Version>,
        settings: &DrillSettings,
    ) -> Result<Self, String> {
        let (selected, offline) = (&settings.server, settings.offline);
        let of_clusters = setup.clusters().flat_map(ClusterSpec::servers);
        let mut binaries = BTreeMap::new();
        // The user's own build takes the place of the release with its version.
        if selected.source != ServerSource::Image {
            binaries.insert(selected.version.clone(), selected.clone());
        }
        let builds = setup.clusters().flat_map(|cluster| cluster.binaries.keys());
        for version in upgrades.iter().chain(of_clusters).chain(builds) {
            if setup.binary_of(version).is_some() || !binaries.contains_key(version) {
                binaries.insert(version.clone(), find_named(setup, version, offline).await?);
            }
        }
        Ok(Self { binaries, offline })
    }

    /// For a release, whose chart chooses the servers.
    #[cfg(feature = "kubernetes")]
    pub(crate) fn none() -> Self {
        Self {
            binaries: BTreeMap::new(),
            offline: true,
        }
    }

    pub(crate) fn get(&self, version: &Version) -> Result<&ServerBinary, String> {
        let binary = self.binaries.get(version);
        binary.ok_or_else(|| format!("nats-server {version} was not found"))
    }

    /// Returns a version, and finds it first if the scenario did not name it. That happens in labs.
    pub(crate) async fn get_or_find(&self, version: &Version) -> Result<ServerBinary, String> {
        match self.get(version) {
            Ok(server) => Ok(server.clone()),
            Err(_) => find_server(version, self.offline).await,
        }
    }
}

pub async fn find_server(version: &Version, offline: bool) -> Result<ServerBinary, String> {
    let from_env = ServerRequest::from_env().map_err(|error| error.to_string())?;
    let request = ServerRequest {
        path: None,
        version: Some(version.clone()),
        offline: from_env.offline || offline,
        ..from_env
    };
    locate(request).await
}

/// Finds the build that a scenario names for a version, or else the release.
pub(super) async fn find_named(
    setup: &Setup,
    version: &Version,
    offline: bool,
) -> Result<ServerBinary, String> {
    let Some(path) = setup.binary_of(version) else {
        return find_server(version, offline).await;
    };
    let build = locate(request_for(path, version))
        .await
        .map_err(|error| format!("`binaries`: {error}"))?;
    Ok(ServerBinary {
        version: version.clone(),
        ..build
    })
}

/// A suffix such as `+fix` is the scenario's label, which the binary does not report.
pub(crate) fn request_for(path: PathBuf, version: &Version) -> ServerRequest {
    ServerRequest {
        path: Some(path),
        version: version.build.is_empty().then(|| version.clone()),
        ..ServerRequest::default()
    }
}

async fn locate(request: ServerRequest) -> Result<ServerBinary, String> {
    let located = lifeboat_wait::spawn_blocking(move || request.locate()).await;
    let located = located.map_err(|error| error.to_string())?;
    located.map_err(|error| error.to_string())
}
