//! Wrappers with which `nats` and `lifeboat` reach the servers of a drill, or do not run. They prevent accidents, and
//! are no sandbox.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{env, fmt, io};

use crate::model::{quote, quote_path};

const SCRIPT: &str = include_str!("wrapper.sh");
pub(super) const PROGRAM: &str = "lifeboat";
pub(super) const SERVERS: &str = "LIFEBOAT_DRILL_SERVERS";

/// The addresses that the commands of a drill may connect to, such as `127.0.0.1:40123`.
#[derive(Debug)]
pub struct DrillServers(BTreeSet<String>);

impl DrillServers {
    pub(super) fn new(urls: &[String]) -> Self {
        Self(urls.iter().filter_map(|url| address_of(url)).collect())
    }

    /// Returns the servers of the drill that has started this program, if a drill has.
    pub fn from_env() -> Option<Self> {
        let list = env::var_os(SERVERS)?;
        Some(Self(
            list.to_string_lossy()
                .split(',')
                .filter_map(address_of)
                .collect(),
        ))
    }

    pub fn contains(&self, url: &str) -> bool {
        address_of(url).is_some_and(|address| self.0.contains(&address))
    }
}

impl fmt::Display for DrillServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(String::as_str)).join(","))
    }
}

fn address_of(url: &str) -> Option<String> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.trim().split(['/', '?', '#']).next()?;
    let (host, port) = authority.rsplit('@').next()?.rsplit_once(':')?;
    let host = if host == "localhost" {
        "127.0.0.1"
    } else {
        host
    };
    Some(format!("{host}:{port}"))
}

/// What the wrappers know without an environment.
pub(super) struct Wrappers<'a> {
    /// The command's `XDG_CONFIG_HOME`.
    pub(super) home: &'a Path,
    /// The command's `NATS_URL`.
    pub(super) url: &'a str,
    pub(super) servers: &'a DrillServers,
}

impl Wrappers<'_> {
    /// Writes a wrapper for each CLI that exists, and returns the search path that finds them first.
    pub(super) fn write(&self) -> io::Result<OsString> {
        let directory = self.home.join("bin");
        fs::create_dir(&directory)?;
        let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
        let find = |name: &str| -> Option<PathBuf> {
            let mut files = env::split_paths(&path).map(|directory| directory.join(name));
            files.find(|file| file.is_absolute() && file.is_file())
        };
        // In the tests of another project, this program is not the CLI.
        let own = env::current_exe().ok().filter(|own| own.ends_with(PROGRAM));
        let own = own.or_else(|| find(PROGRAM));
        for (name, program) in [("nats", find("nats")), (PROGRAM, own)] {
            let Some(program) = program else { continue };
            let file = directory.join(name);
            fs::write(&file, self.script(name, &program))?;
            fs::set_permissions(&file, Permissions::from_mode(0o700))?;
        }
        let directories = std::iter::once(directory).chain(env::split_paths(&path));
        env::join_paths(directories).map_err(io::Error::other)
    }

    fn script(&self, name: &str, program: &Path) -> String {
        format!(
            "#!/bin/sh\ndrill_cli={name}\ndrill_program={}\ndrill_home={}\ndrill_url={}\nexport {SERVERS}={}\n{SCRIPT}",
            quote_path(program),
            quote_path(self.home),
            quote(self.url),
            quote(&self.servers.to_string()),
        )
    }
}
