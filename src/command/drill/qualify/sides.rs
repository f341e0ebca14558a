//! Finds the two servers of an upgrade. Each is a release, a binary or an image.

use std::collections::BTreeMap;
use std::path::Path;

use lifeboat_harness::{KNOWN_VERSIONS, ServerBinary, copy_server_of_image};
use semver::{BuildMetadata, Version};

use super::super::scenarios::find_binary;
use crate::cli::{Qualify, ServerArgs};
use crate::command::Failure;
use crate::command::paths::relative;
use crate::exit::Exit;

pub(super) struct Sides {
    pub(super) old: Side,
    pub(super) new: Side,
}

pub(super) struct Side {
    pub(super) request: ServerArgs,
    pub(super) binary: ServerBinary,
    /// The version under which the drills use it.
    pub(super) version: Version,
}

impl Sides {
    pub(super) async fn find(from: &str, options: &Qualify) -> Result<Self, Failure> {
        let mut old = Side::find(from, "old", options).await?;
        let mut new = Side::find(&options.to, "new", options).await?;
        if old.version == new.version && old.binary.sha256 != new.binary.sha256 {
            old.label_build("old");
            new.label_build("new");
        }
        Ok(Self { old, new })
    }

    /// The paths of the sides that are no releases, as seen from a directory.
    pub(super) fn builds(&self, directory: &Path) -> Result<BTreeMap<Version, String>, Failure> {
        let builds = [&self.old, &self.new]
            .into_iter()
            .filter(|side| side.is_build());
        builds
            .map(|side| {
                Ok((
                    side.version.clone(),
                    relative(&side.binary.path, directory)?,
                ))
            })
            .collect()
    }

    /// `conditions` are words such as `restart`.
    pub(super) fn for_comparison(
        &self,
        conditions: &[&str],
    ) -> Result<[lifeboat_compare::Side; 2], Failure> {
        let convert = |side: &Side| {
            lifeboat_compare::Side::new(&side.name(), side.binary.clone(), conditions)
                .map_err(|reason| Failure::new(Exit::Unexpected, reason))
        };
        Ok([convert(&self.old)?, convert(&self.new)?])
    }
}

impl Side {
    async fn find(name: &str, label: &str, options: &Qualify) -> Result<Self, Failure> {
        let newest = KNOWN_VERSIONS
            .last()
            .filter(|_| name == "latest")
            .map(Version::to_string);
        let name = newest.as_deref().unwrap_or(name);
        let mut request = ServerArgs::named(name, options.offline)?;
        if name.contains(':') && !Path::new(name).is_file() {
            if !cfg!(target_os = "linux") {
                return Err(Failure::new(
                    Exit::Usage,
                    "the server of an image runs only on Linux; pass its version",
                ));
            }
            let copy = std::path::absolute(options.out.join(format!("nats-server-{label}")))?;
            copy_server_of_image(name, &copy).await?;
            request.server_binary = Some(copy);
            request.server_version = None;
        }

        let binary = find_binary(&request).await?;
        Ok(Self {
            request,
            version: binary.version.clone(),
            binary,
        })
    }

    fn name(&self) -> String {
        if self.is_build() {
            self.binary.path.display().to_string()
        } else {
            self.version.to_string()
        }
    }

    fn is_build(&self) -> bool {
        self.request.server_binary.is_some()
    }

    fn label_build(&mut self, label: &str) {
        if self.is_build() {
            self.version.build = BuildMetadata::new(label).unwrap_or_default();
        }
    }
}
