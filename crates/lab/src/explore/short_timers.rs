//! Copies of servers with shorter raft timers. Elections then take less than a second, so that faults meet the cluster in
//! other states. What such a server shows counts only if the original one shows it too.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use lifeboat_harness::{ServerBinary, ServerRequest};
use object::{Object as _, ObjectSection as _, ObjectSymbol as _};
use semver::{BuildMetadata, Version};

use lifeboat_drill::internal::artifacts::RunDirectory;

/// The variables of nats-server with the timers (`server/raft.go`), in nanoseconds.
const TIMERS: [&str; 7] = [
    "minElectionTimeout",
    "maxElectionTimeout",
    "minCampaignTimeout",
    "maxCampaignTimeout",
    "hbInterval",
    "lostQuorumInterval",
    "lostQuorumCheck",
];
const PACKAGE: &str = "github.com/nats-io/nats-server/v2/server.";
const DIVISOR: u64 = 10;
/// Marks the versions of the copies.
const LABEL: &str = "short-raft-timers";

/// The copies, by the version of the original. They are deleted with this value, so that no other command uses them.
#[derive(Debug)]
pub(super) struct ShortTimerServers {
    binaries: BTreeMap<Version, ServerBinary>,
    _directory: RunDirectory,
}

impl ShortTimerServers {
    /// Creates the copies in a directory. Binaries without symbols have none.
    pub(super) async fn create(directory: RunDirectory, servers: &[ServerBinary]) -> Self {
        let mut binaries = BTreeMap::new();
        for server in servers {
            let (original, path) = (server.clone(), directory.path().to_owned());
            let copying = lifeboat_wait::spawn_blocking(move || copy(&original, &path));
            let copied = copying.await.ok().flatten();
            binaries.extend(copied.map(|copied| (server.version.clone(), copied)));
        }
        Self {
            binaries,
            _directory: directory,
        }
    }

    pub(super) fn get(&self, server: &ServerBinary) -> Option<&ServerBinary> {
        self.binaries.get(&server.version)
    }
}

/// The version of the original server.
pub(super) fn original_version(version: &str) -> &str {
    version.split('+').next().unwrap_or(version)
}

fn copy(original: &ServerBinary, directory: &Path) -> Option<ServerBinary> {
    let mut program = std::fs::read(&original.path).ok()?;
    shorten_timers(&mut program)?;
    let path = directory.join(format!("nats-server-{}", original.version));
    let mut options = File::options();
    let file = options.write(true).create_new(true).mode(0o700).open(&path);
    file.ok()?.write_all(&program).ok()?;
    let request = ServerRequest {
        path: Some(path),
        ..ServerRequest::default()
    };
    // It also runs the copy once.
    let mut copied = request.locate().ok()?;
    copied.version.build = BuildMetadata::new(LABEL).ok()?;
    Some(copied)
}

/// Divides the timers in an executable. Returns `None` if it lacks one of them.
fn shorten_timers(program: &mut [u8]) -> Option<()> {
    let file = object::File::parse(&*program).ok()?;
    let offset = |timer: &&str| {
        let name = format!("{PACKAGE}{timer}");
        let mut symbols = file.symbols();
        let symbol = symbols.find(|symbol| symbol.name() == Ok(&name))?;
        let section = file.section_by_index(symbol.section_index()?).ok()?;
        let (start, _) = section.file_range()?;
        let offset = symbol.address().checked_sub(section.address())?;
        usize::try_from(start.checked_add(offset)?).ok()
    };
    let offsets: Option<Vec<usize>> = TIMERS.iter().map(offset).collect();
    for offset in offsets? {
        let timer = program.get_mut(offset..)?.first_chunk_mut::<8>()?;
        *timer = (u64::from_le_bytes(*timer) / DIVISOR).to_le_bytes();
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn copies_differ_only_in_their_timers() {
        let request = ServerRequest::from_env().unwrap();
        let locating = lifeboat_wait::spawn_blocking(move || request.locate());
        let original = locating.await.unwrap().unwrap();
        let parent = tempfile::tempdir().unwrap();
        let directory = RunDirectory::create(parent.path(), "servers").unwrap();
        let servers = ShortTimerServers::create(directory, std::slice::from_ref(&original)).await;
        let copied = servers.get(&original).unwrap();
        // As each drill locates it.
        let request = ServerRequest {
            path: Some(copied.path.clone()),
            version: Some(copied.version.clone()),
            ..ServerRequest::default()
        };
        assert_eq!(request.locate().unwrap().path, copied.path);
        let label = copied.version.to_string();
        assert_eq!(original_version(&label), original.version.to_string());
        let [before, after] = [&original, copied].map(|one| std::fs::read(&one.path).unwrap());
        assert_eq!(before.len(), after.len());
        let changed = before
            .iter()
            .zip(&after)
            .filter(|(one, other)| one != other);
        let changed = changed.count();
        assert!(
            (TIMERS.len()..=8 * TIMERS.len()).contains(&changed),
            "{changed}"
        );
    }
}
