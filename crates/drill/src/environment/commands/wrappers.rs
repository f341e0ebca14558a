//! Wrappers with which `nats` and `lifeboat` reach the servers of a drill, or do not run. Their refusals say more than
//! those of the kernel, and also protect an unconfined drill.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{env, fmt, io};

use lifeboat_files::read_settings;
use lifeboat_harness::Credentials;

use super::contexts::TlsFiles;
use crate::history::Clue;
use crate::model::{quote, quote_path};

const SCRIPT: &str = include_str!("wrapper.sh");
/// The files in which the programs of a command's home note the hidden tools that were called, and the files that were absent.
pub(super) const HIDDEN_CALLS: &str = "hidden-calls";
const ABSENT_FILES: &str = "absent-files";
/// The file that shows the refusal of other servers, and the variable with its path.
const REFUSAL_FILE: &str = "other-server";
const REFUSAL: &str = "LIFEBOAT_DRILL_REFUSAL";
const MAX_NOTES: usize = 10;
pub(super) const PROGRAM: &str = "lifeboat";
pub(super) const WRITABLE: &str = "LIFEBOAT_DRILL_WRITABLE";
pub(super) const SERVERS: &str = lifeboat_client::internal::DRILL_SERVERS_VARIABLE;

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

    /// Lets the drill know that this program has refused other servers.
    pub fn report_refusal() {
        if let Some(path) = env::var_os(REFUSAL) {
            // The file exists after an earlier refusal.
            fs::File::create_new(path).ok();
        }
    }

    pub(super) fn ports(&self) -> BTreeSet<u16> {
        let ports = self
            .0
            .iter()
            .filter_map(|address| address.rsplit(':').next());
        ports.flat_map(str::parse).collect()
    }

    /// Returns where this program can leave files, if it runs in a confined script.
    pub fn writable_directory() -> Option<PathBuf> {
        env::var_os(WRITABLE).map(PathBuf::from)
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

/// What the wrappers do with the login and the certificates that a script passes.
#[derive(Clone, Copy)]
pub(super) enum OwnOptions {
    Unchanged,
    /// The login takes precedence over the drill's, and the certificates are replaced.
    Adapted,
    /// Likewise, and a command with a login gets only the certificates that it names.
    Required,
}

/// What the wrappers know without an environment.
pub(super) struct Wrappers<'a> {
    /// The command's `XDG_CONFIG_HOME`.
    pub(super) home: &'a Path,
    /// The command's `NATS_URL`.
    pub(super) url: &'a str,
    pub(super) servers: &'a DrillServers,
    pub(super) login: &'a Credentials,
    pub(super) tls: Option<&'a TlsFiles>,
    pub(super) own_options: OwnOptions,
}

impl Wrappers<'_> {
    /// Writes a wrapper for each CLI that exists, and returns the search path that finds them first.
    pub(super) fn write(&self) -> io::Result<OsString> {
        let directory = self.home.join("bin");
        fs::create_dir(&directory)?;
        let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
        let find = |name| {
            which::which_in_global(name, Some(&path))
                .ok()?
                .find(|file| file.is_absolute())
        };
        // In the tests of another project, this program is not the CLI.
        let own = env::current_exe().ok().filter(|own| own.ends_with(PROGRAM));
        let own = own.or_else(|| find(PROGRAM));
        for (name, program) in [("nats", find("nats")), (PROGRAM, own)] {
            let Some(program) = program else { continue };
            write_program(self.home, name, &self.script(name, &program))?;
        }
        let directories = std::iter::once(directory).chain(env::split_paths(&path));
        env::join_paths(directories).map_err(io::Error::other)
    }

    fn script(&self, name: &str, program: &Path) -> String {
        let tls = |value: fn(&TlsFiles) -> String| self.tls.map(value).unwrap_or_default();
        let options = match self.own_options {
            OwnOptions::Unchanged => "unchanged",
            OwnOptions::Adapted => "adapted",
            OwnOptions::Required => "required",
        };
        let variables = [
            format!("drill_cli={name}"),
            format!("drill_program={}", quote_path(program)),
            format!("drill_home={}", quote_path(self.home)),
            format!("drill_absent={}", quote_path(&self.home.join(ABSENT_FILES))),
            format!("drill_url={}", quote(self.url)),
            format!("drill_user={}", quote(&self.login.user)),
            format!("drill_password={}", quote(&self.login.password)),
            format!("drill_options={options}"),
            format!("drill_ca={}", tls(|files| quote_path(&files.authority))),
            format!("drill_cert={}", tls(|files| quote_path(&files.certificate))),
            format!("drill_key={}", tls(|files| quote_path(&files.key))),
            format!(
                "drill_tls_first={}",
                tls(|files| files.is_first.to_string())
            ),
            format!(
                "export {REFUSAL}={}",
                quote_path(&self.home.join(REFUSAL_FILE))
            ),
            format!("export {SERVERS}={}", quote(&self.servers.to_string())),
        ];
        format!("{}\n{SCRIPT}", variables.join("\n"))
    }
}

/// Writes a shell script that a command finds first in its `PATH`.
pub(super) fn write_program(home: &Path, name: &str, script: &str) -> io::Result<()> {
    let file = home.join("bin").join(name);
    fs::write(&file, format!("#!/bin/sh\n{script}"))?;
    fs::set_permissions(&file, Permissions::from_mode(0o700))
}

/// Returns what those scripts have noted.
pub(super) fn read_clues(home: &Path) -> BTreeSet<Clue> {
    let lines = |file: &str| {
        let content = read_settings(&home.join(file)).unwrap_or_default();
        let lines =
            BTreeSet::from_iter(String::from_utf8_lossy(&content).lines().map(str::to_owned));
        lines.into_iter().take(MAX_NOTES)
    };
    let tools = lines(HIDDEN_CALLS).map(|name| Clue::HiddenTool { name });
    tools
        .chain(lines(ABSENT_FILES).map(|path| Clue::AbsentFile { path }))
        .chain(
            home.join(REFUSAL_FILE)
                .exists()
                .then_some(Clue::OtherServer),
        )
        .collect()
}
