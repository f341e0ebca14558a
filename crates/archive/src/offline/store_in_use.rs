//! Detects whether a server uses a data directory.
//!
//! Servers leave no lock in it. So the running processes are examined: their open files, command lines and server
//! configurations.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::error::{OfflineError, Result};

const PROCESSES: &str = "/proc";
/// Name of the default store directory of a server (`JetStreamStoreDir`), inside the temporary directory.
const DEFAULT_STORE: &str = "nats";
const MAX_CONFIG_BYTES: u64 = 4 << 20;

/// Device and inode, which identify a file regardless of its path.
type FileId = (u64, u64);

/// How a process uses the data directory.
enum StoreUse {
    /// The text continues "process 123 …".
    Used(String),
    /// It is a server, but its store directory is unknown. The text says why.
    Unknown(String),
}

/// Checks that no server uses the directory. Processes of this machine are examined, also those in containers if
/// this process has permission to do so. `stopped` is the caller's confirmation that the server is stopped. It
/// only counts if the use can't be determined.
pub(super) fn check_unused(data: &Path, stopped: bool) -> Result<()> {
    let processes = match fs::read_dir(PROCESSES) {
        Ok(processes) => processes,
        Err(_) if stopped => return Ok(()),
        Err(_) => {
            let reason = "this system does not show whether a server uses it; stop the server and confirm \
                          that (--stopped)";
            return Err(OfflineError::unusable_store(data, reason));
        }
    };
    let mut file_ids = HashSet::new();
    collect_file_ids(data, 0, &mut file_ids).map_err(OfflineError::io("reading", data))?;
    for process in processes.flatten() {
        let name = process.file_name();
        let is_process = name.as_bytes().iter().all(u8::is_ascii_digit);
        if !is_process || name == *std::process::id().to_string() {
            continue;
        }
        let id = name.to_string_lossy();
        let reason = match check_process(&process.path(), data, &file_ids) {
            Ok(()) => continue,
            Err(StoreUse::Unknown(_)) if stopped || command_line(&process.path()).is_empty() => {
                continue;
            }
            Err(StoreUse::Used(how)) => format!("process {id} {how}; stop it first"),
            Err(StoreUse::Unknown(why)) => format!(
                "process {id} is a nats-server with an unknown store directory ({why}); if it does not use \
                 this one, confirm that (--stopped)"
            ),
        };
        return Err(OfflineError::unusable_store(data, reason));
    }
    Ok(())
}

/// Collects the identity of a directory and of everything below it.
fn collect_file_ids(path: &Path, depth: usize, ids: &mut HashSet<FileId>) -> std::io::Result<()> {
    /// The files of a store are not deeper: `jetstream/<account>/streams/<stream>/obs/<consumer>/`.
    const MAX_DEPTH: usize = 8;
    let metadata = fs::symlink_metadata(path)?;
    ids.insert((metadata.dev(), metadata.ino()));
    if metadata.is_dir() && depth < MAX_DEPTH {
        for entry in fs::read_dir(path)? {
            collect_file_ids(&entry?.path(), depth + 1, ids)?;
        }
    }
    Ok(())
}

/// Returns the identity of a file, with links followed.
fn file_id(path: &Path) -> Option<FileId> {
    let file = fs::metadata(path).ok()?;
    Some((file.dev(), file.ino()))
}

/// Returns the command line of a process. It is empty if the process has ended.
fn command_line(process: &Path) -> Vec<u8> {
    fs::read(process.join("cmdline")).unwrap_or_default()
}

/// Whether a process has any of these files open.
fn has_open_file(process: &Path, ids: &HashSet<FileId>) -> bool {
    let descriptors = fs::read_dir(process.join("fd")).into_iter().flatten();
    let mut files = descriptors
        .flatten()
        .filter_map(|file| file_id(&file.path()));
    files.any(|file| ids.contains(&file))
}

/// Fails if a process uses the data directory, or if it is a server that may use it.
fn check_process(process: &Path, data: &Path, file_ids: &HashSet<FileId>) -> Result<(), StoreUse> {
    let used_if = |is_used: bool, how: &str| {
        if is_used {
            return Err(StoreUse::Used(how.to_owned()));
        }
        Ok(())
    };
    used_if(has_open_file(process, file_ids), "has open files in it")?;
    let command_line = command_line(process);
    let arguments: Vec<_> = command_line
        .split(|byte| *byte == 0)
        .map(String::from_utf8_lossy)
        .collect();
    let is_server = is_server(process, &arguments);
    if is_server && fs::read_dir(process.join("root")).is_err() {
        let why = "it belongs to another user";
        return Err(StoreUse::Unknown(String::from(why)));
    }
    let find = |path: &Path| file_id(&resolve_for(process, path));
    let Some(data) = file_id(data) else {
        return Ok(());
    };
    let is_data = |path: &Path| find(path) == Some(data);
    let config = option_value(&arguments, &["c", "config"]);
    let store_dirs = config.map(|config| read_store_dirs(&resolve_for(process, Path::new(config))));
    let is_configured =
        matches!(&store_dirs, Some(Ok(paths)) if paths.iter().any(|path| is_data(path)));
    if !is_server {
        // A program of any name may be a server. It is one if its configuration contains the directory.
        return used_if(
            is_configured,
            "has a configuration with this store directory",
        );
    }
    if let Some(path) = option_value(&arguments, &["sd", "store_dir"]) {
        let how = "is a nats-server with this store directory";
        return used_if(is_data(Path::new(path)), how);
    }
    let config = config.unwrap_or_default();
    let how = format!("is a nats-server with this store directory in {config}");
    used_if(is_configured, &how)?;
    let paths = store_dirs.transpose().map_err(StoreUse::Unknown)?;
    let paths = paths.unwrap_or_default();
    // In a container, links in the path may be resolved incorrectly. Elsewhere, the server has not created the
    // directory yet, so it is another one.
    let is_in_container = || file_id(&process.join("root")) != file_id(Path::new("/"));
    if paths.iter().any(|path| find(path).is_none()) && is_in_container() {
        let why = "the store directory in its configuration does not exist";
        return Err(StoreUse::Unknown(String::from(why)));
    }
    let is_default = paths.is_empty() && is_data(&temp_dir_of(process).join(DEFAULT_STORE));
    let how = "is a nats-server, and this is its default store directory";
    used_if(is_default, how)
}

/// Whether a process is a NATS server, according to its program or to options that only servers have.
fn is_server(process: &Path, arguments: &[impl AsRef<str>]) -> bool {
    let program = fs::read_link(process.join("exe")).unwrap_or_default();
    let command = Path::new(arguments.first().map_or("", AsRef::as_ref));
    let is_named_server = |path: &Path| {
        path.file_name()
            .is_some_and(|name| name.to_string_lossy().contains("nats-server"))
    };
    let has = |names: &[&str]| {
        arguments
            .iter()
            .any(|argument| names.contains(&argument.as_ref().trim_start_matches('-')))
    };
    let store_dir = &["sd", "store_dir"];
    is_named_server(&program)
        || is_named_server(command)
        || (has(&["js", "jetstream"])
            && (has(store_dir) || option_value(arguments, store_dir).is_some()))
}

fn temp_dir_of(process: &Path) -> PathBuf {
    let environment = fs::read(process.join("environ")).unwrap_or_default();
    let mut variables = environment.split(|byte| *byte == 0);
    let path = variables.find_map(|variable| variable.strip_prefix(b"TMPDIR="));
    PathBuf::from(OsStr::from_bytes(path.unwrap_or(b"/tmp")))
}

/// Resolves a path of another process, which may have another root and another working directory.
fn resolve_for(process: &Path, path: &Path) -> PathBuf {
    match path.strip_prefix("/") {
        Ok(relative) => process.join("root").join(relative),
        Err(_) => process.join("cwd").join(path),
    }
}

/// Returns the value of an option on a server's command line: `-sd DIR` or `--sd=DIR`.
fn option_value<'a>(arguments: &'a [impl AsRef<str>], names: &[&str]) -> Option<&'a str> {
    let mut arguments = arguments.iter().map(AsRef::as_ref);
    while let Some(argument) = arguments.next() {
        let Some(option) = argument.strip_prefix('-') else {
            continue;
        };
        let option = option.strip_prefix('-').unwrap_or(option);
        match option.split_once('=') {
            Some((name, value)) if names.contains(&name) => return Some(value),
            None if names.contains(&option) => return arguments.next(),
            Some(_) | None => {}
        }
    }
    None
}

/// Reads the store directories from a server configuration, under any of the keys that servers accept. If there are
/// none, the server uses the default. Returns a reason if they can't be determined.
fn read_store_dirs(config: &Path) -> Result<Vec<PathBuf>, String> {
    const KEYS: [&str; 3] = ["store_dir", "storedir", "store"];
    let text = lifeboat_files::read_up_to(config, MAX_CONFIG_BYTES)
        .map_err(|error| format!("its configuration can't be read: {error}"))?;
    let text = String::from_utf8_lossy(&text);
    let mut paths = Vec::new();
    let lines = text.lines().map(strip_comment);
    for part in lines.flat_map(|line| line.split(['{', '}', ',', ';'])) {
        let is_separator = |c: char| c.is_whitespace() || ":=".contains(c);
        let Some((key, value)) = part.trim().split_once(is_separator) else {
            continue;
        };
        let key = key.trim_matches(['"', '\'']).to_ascii_lowercase();
        let value = value.trim_start_matches(is_separator).trim();
        if key == "include" {
            return Err(String::from("its configuration includes another file"));
        }
        if !KEYS.contains(&&*key) {
            continue;
        }
        if value.starts_with('$') {
            return Err(String::from("its configuration uses a variable"));
        }
        if value.is_empty() {
            return Err(String::from(
                "its configuration has the value on another line",
            ));
        }
        paths.push(PathBuf::from(value.trim_matches(['"', '\''])));
    }
    Ok(paths)
}

/// Removes the comment from a line. `#` and `//` begin one, except in quotes or inside a word.
fn strip_comment(line: &str) -> &str {
    let (mut quote, mut previous) = (None, ' ');
    for (index, c) in line.char_indices() {
        let is_word_start = previous.is_whitespace() || "{},;".contains(previous);
        previous = c;
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' => quote = Some(c),
            None if is_word_start && (c == '#' || line[index..].starts_with("//")) => {
                return &line[..index];
            }
            None => {}
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn option_values_are_found_in_every_notation() {
        for line in [
            &["nats-server", "-js", "-sd", "/data"][..],
            &["nats-server", "--store_dir", "/data"],
            &["nats-server", "-sd=/data", "-c", "x"],
        ] {
            assert_eq!(
                option_value(line, &["sd", "store_dir"]),
                Some("/data"),
                "{line:?}"
            );
        }
        assert_eq!(option_value(&["nats-server", "-p", "1"], &["sd"]), None);
    }

    #[test]
    fn a_starting_server_does_not_use_an_existing_directory() {
        let directory = tempfile::tempdir().unwrap();
        // A shell whose command line looks like that of a server, with a configuration file of this name.
        let config = "echo started; read line";
        let mut server = Command::new("sh")
            .arg0("nats-server")
            .args(["-c", config])
            .current_dir(&directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        // The command line of a new process is empty at first.
        let mut output = BufReader::new(server.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        let process = Path::new(PROCESSES).join(server.id().to_string());
        let data = directory.path().join("data");
        fs::create_dir(&data).unwrap();
        let is_used = |store: &str| {
            let text = format!("jetstream {{ store_dir: {store} }}");
            fs::write(directory.path().join(config), text).unwrap();
            check_process(&process, &data, &HashSet::new()).is_err()
        };
        assert!(is_used("data"));
        assert!(!is_used("not-created-yet"));
        server.kill().unwrap();
        server.wait().unwrap();
    }

    #[test]
    fn pipes_and_large_files_are_not_read_as_configurations() {
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        crate::files::create_pipe(&pipe);
        let large = directory.path().join("large");
        let file = fs::File::create(&large).unwrap();
        file.set_len(MAX_CONFIG_BYTES + 1).unwrap();
        for path in [pipe, large] {
            let found = read_store_dirs(&path);
            assert!(found.is_err(), "{found:?}");
        }
    }

    #[test]
    fn store_directories_are_read_from_configurations() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            fs::write(file.path(), text).unwrap();
            read_store_dirs(file.path())
        };
        for text in [
            "jetstream { store_dir: \"/data\" }",
            "jetstream: {\n  max_mem: 1G\n  store_dir = /data # comment\n}",
            "jetstream {StoreDir '/data'} // comment",
            "jetstream { store_dir: /data } #comment",
            "# store_dir: /other\njetstream { \"store_dir\": \"/data\", max_mem: 1G }",
        ] {
            assert_eq!(read(text), Ok(vec![PathBuf::from("/data")]), "{text}");
        }
        assert_eq!(read("port: 4222"), Ok(Vec::new()));
        let double_slash = read("jetstream { store_dir: /a//data }");
        assert_eq!(double_slash.unwrap()[0].to_str(), Some("/a//data"));
        for text in [
            "include ./js.conf",
            "jetstream { store_dir: $STORE }",
            "jetstream {\n store_dir:\n  /data\n}",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
