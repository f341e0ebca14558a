//! Finds in the output of a confined command what the kernel has denied.
//!
//! The kernel tells only the program, as the error `EACCES`. Most programs print that with a path or an address, such as
//! `mkdir: cannot create directory '/backups/monday': Permission denied`. A denied hard link gives `EXDEV` instead.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};

use super::confinement::Enclosure;
use crate::history::{Barrier, Clue};

const MAX_CLUES: usize = 3;
/// A loop can print the same error a million times.
const MAX_LINES: usize = 200;
const QUOTES: [char; 5] = ['\'', '"', '`', '‘', '’'];
const DENIED: [&str; 2] = ["permission denied", "eacces"];
const CROSS_DEVICE: [&str; 2] = ["cross-device link", "exdev"];
/// `curl` prints no reason.
const NOT_CONNECTED: [&str; 2] = ["failed to connect", "couldn't connect"];
/// These need the right to change the directory that has the path.
const REMOVALS: [&str; 5] = ["remov", "unlink", "move", "rename", "symbolic link"];

impl Enclosure {
    /// A denial without a place counts only if no line has one.
    pub(super) fn find_denials(&self, output: &str) -> BTreeSet<Clue> {
        let mut clues = Vec::new();
        for line in output
            .lines()
            .filter(|line| is_suspect(line))
            .take(MAX_LINES)
        {
            let clue = self.read_line(line);
            clues.extend(clue.filter(|clue| !clues.contains(clue)));
        }
        let has_place = |clue: &Clue| matches!(clue, Clue::Confined { barrier, .. } if *barrier != Barrier::Unknown);
        if clues.iter().any(has_place) {
            clues.retain(has_place);
        }
        clues.into_iter().take(MAX_CLUES).collect()
    }

    fn read_line(&self, line: &str) -> Option<Clue> {
        let mut exceptions = self.exceptions.clone();
        let barrier = if is_denied_signal(line) {
            Barrier::Process
        } else if mentions(line, &CROSS_DEVICE) {
            let path = self.find_linked_file(line)?;
            exceptions
                .write
                .push(grant_for(&path, true).display().to_string());
            Barrier::Link(path.display().to_string())
        } else if let Some(address) = find_address(line) {
            if self.grants.ports.contains(&address.port) {
                return None;
            }
            exceptions.ports.push(address.port);
            Barrier::Address(format!("{}:{}", address.host, address.port))
        } else if !mentions(line, &DENIED) || line.contains("(publickey") {
            return None;
        } else if let paths @ [_, ..] = &find_paths(line)[..] {
            let resolve = |printed: &str| normalize(&self.directory.join(printed));
            let printed = *paths.iter().rfind(|path| self.is_barred(&resolve(path)))?;
            let path = resolve(printed);
            // The script can have changed its directory.
            if Path::new(printed).is_relative() && path.symlink_metadata().is_err() {
                Barrier::Path(printed.to_owned())
            } else {
                let grant = grant_for(&path, mentions(line, &REMOVALS));
                exceptions.write.push(grant.display().to_string());
                Barrier::Path(path.display().to_string())
            }
        } else {
            Barrier::Unknown
        };
        let setting = (exceptions != self.exceptions).then(|| exceptions.to_line());
        Some(Clue::Confined { barrier, setting })
    }

    /// Programs print the two paths of a link in either order. Only the original exists.
    fn find_linked_file(&self, line: &str) -> Option<PathBuf> {
        let printed = find_paths(line).into_iter();
        let mut paths = printed.map(|path| normalize(&self.directory.join(path)));
        paths.find(|path| path.symlink_metadata().is_ok() && !self.is_granted(path))
    }

    /// A file that can't be read, or a script that can't be run, gives the same error without any confinement.
    fn is_barred(&self, path: &Path) -> bool {
        !self.is_granted(path) && !is_denied_anyway(path)
    }

    fn is_granted(&self, path: &Path) -> bool {
        let existing = path.ancestors().find_map(|place| place.canonicalize().ok());
        let is_granted = |grant: &PathBuf| {
            existing
                .as_ref()
                .is_some_and(|place| place.starts_with(grant))
        };
        self.grants.paths.iter().any(is_granted)
    }
}

struct Address<'a> {
    host: &'a str,
    port: u16,
}

fn is_suspect(line: &str) -> bool {
    let errors = [DENIED, CROSS_DEVICE, NOT_CONNECTED];
    mentions(line, errors.as_flattened()) || is_denied_signal(line)
}

fn is_denied_signal(line: &str) -> bool {
    mentions(line, &["kill"]) && mentions(line, &["operation not permitted"])
}

fn mentions(line: &str, phrases: &[&str]) -> bool {
    let line = line.to_lowercase();
    phrases.iter().any(|phrase| line.contains(phrase))
}

fn words_of(line: &str) -> Vec<&str> {
    let is_punctuation = |letter: char| QUOTES.contains(&letter) || "():,;".contains(letter);
    let words = line.split_whitespace();
    words
        .map(|word| word.trim_matches(is_punctuation))
        .collect()
}

/// Reads `HOST:PORT`, also in a URL, `HOST port PORT`, and `/dev/tcp/HOST/PORT`. The result has no password.
fn find_address(line: &str) -> Option<Address<'_>> {
    let words = words_of(line);
    let is_about_network = mentions(line, &["connect", "dial", "://"]);
    let pairs = words.iter().enumerate().filter_map(|(index, word)| {
        if let Some(rest) = word.strip_prefix("/dev/tcp/") {
            rest.split_once('/')
        } else if !is_about_network {
            None
        } else if *word == "port" {
            Some((*words.get(index.checked_sub(1)?)?, *words.get(index + 1)?))
        } else {
            let rest = word.split_once("://").map_or(*word, |(_, rest)| rest);
            let authority = rest.rsplit('@').next()?.trim_end_matches('/');
            let (host, port) = authority.rsplit_once(':')?;
            // A time or a line of a source file has a colon too.
            let is_host = !host.contains('/')
                && host.contains(|letter: char| {
                    letter == '.' || letter == ']' || letter.is_alphabetic()
                });
            (is_host && !host.contains('T')).then_some((host, port))
        }
    });
    let mut addresses = pairs.filter_map(|(host, port)| {
        let port = port.parse().ok()?;
        Some(Address { host, port })
    });
    addresses.next_back()
}

/// Returns what is quoted, or else the words that look like paths. The first word names the program.
fn find_paths(line: &str) -> Vec<&str> {
    let line = line.split_once(": ").map_or(line, |(_, rest)| rest);
    let parts: Vec<_> = line.split(QUOTES).collect();
    if parts.len() > 2 && parts.len() % 2 == 1 {
        return parts.into_iter().skip(1).step_by(2).collect();
    }
    if let Some((name, reason)) = line.split_once(": ")
        && reason.eq_ignore_ascii_case(DENIED[0])
        && !name.contains(' ')
        && name != "connect"
    {
        return vec![name];
    }
    let words = words_of(line);
    let is_path = |(index, word): &(usize, &&str)| {
        let follows_verb = index
            .checked_sub(1)
            .is_some_and(|before| words[before] == "create");
        word.contains('/') || (follows_verb && !["directory", "file"].contains(word))
    };
    let paths = words.iter().enumerate().filter(is_path);
    paths.map(|(_, word)| *word).collect()
}

fn normalize(path: &Path) -> PathBuf {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    parts.collect()
}

fn is_denied_anyway(path: &Path) -> bool {
    if !path.is_file() {
        return false;
    }
    let Ok(mut file) = File::open(path) else {
        return true;
    };
    let mut start = [0; 2];
    let has_interpreter = file.read_exact(&mut start).is_ok() && start == *b"#!";
    let is_script = has_interpreter
        || path
            .extension()
            .is_some_and(|end| end == "sh" || end == "py");
    is_script && rustix::fs::access(path, rustix::fs::Access::EXEC_OK).is_err()
}

/// Returns the narrowest existing path whose grant allows the access.
fn grant_for(path: &Path, changes_directory: bool) -> &Path {
    let mut places = path.ancestors().skip(usize::from(changes_directory));
    places.find(|place| place.exists()).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::super::landlock::Grants;
    use super::*;
    use lifeboat_spec::internal::Exceptions;

    /// `DIR` stands for the directory of the scenario, which has `backups/old`, `work` and the plain file `run.sh`.
    fn describe(output: &str) -> Vec<String> {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().canonicalize().unwrap();
        for name in ["backups/old", "work"] {
            std::fs::create_dir_all(directory.join(name)).unwrap();
        }
        std::fs::write(directory.join("run.sh"), "#!/bin/sh\n").unwrap();
        let enclosure = Enclosure {
            grants: Grants {
                paths: vec![directory.join("work")],
                ports: [40_001].into(),
            },
            exceptions: Exceptions::default(),
            directory: directory.clone(),
        };
        let directory = directory.to_str().unwrap();
        let clues = enclosure.find_denials(&output.replace("DIR", directory));
        let describe = |clue| {
            let Clue::Confined { barrier, setting } = clue else {
                panic!("{clue:?}");
            };
            format!("{barrier:?} {}", setting.unwrap_or_default()).replace(directory, "DIR")
        };
        clues.into_iter().map(describe).collect()
    }

    #[rstest]
    #[case(
        "mkdir: cannot create directory ‘DIR/backups/a b’: Permission denied",
        "backups/a b",
        "backups"
    )]
    #[case(
        "rm: cannot remove 'backups/old': Permission denied",
        "backups/old",
        "backups"
    )]
    #[case(
        "tar: DIR/backups/b.tar: Cannot open: Permission denied",
        "backups/b.tar",
        "backups"
    )]
    #[case(
        "mv: cannot move 'backups/old' to 'work/old': Permission denied",
        "backups/old",
        "backups"
    )]
    #[case(
        "PermissionError: [Errno 13] Permission denied: 'DIR/backups/x'",
        "backups/x",
        "backups"
    )]
    #[case(
        "error: creating a directory in DIR/backups: Permission denied (os error 13)",
        "backups",
        "backups"
    )]
    fn path_is_named_with_the_line_that_allows_it(
        #[case] line: &str,
        #[case] path: &str,
        #[case] grant: &str,
    ) {
        let grant = format!("DIR/{grant}");
        let expected = format!(r#"Path("DIR/{path}") confine = {{ write = ["{grant}"] }}"#);
        assert_eq!(describe(line), [expected]);
    }

    #[rstest]
    #[case("nats: error: dial tcp 10.0.0.7:4222: connect: permission denied")]
    #[case(
        "12:30:05 error: connecting to nats://app:secret@10.0.0.7:4222: Permission denied (os error 13)"
    )]
    #[case(
        "curl: (7) Failed to connect to 10.0.0.7 port 4222 after 0 ms: Couldn't connect to server"
    )]
    #[case(
        "psql: error: connection to server at \"10.0.0.7\", port 4222 failed: Permission denied"
    )]
    #[case(
        "bash: connect: Permission denied\nbash: line 1: /dev/tcp/10.0.0.7/4222: Permission denied"
    )]
    #[case("Error: connect EACCES 10.0.0.7:4222")]
    fn address_is_named_with_the_line_that_allows_it(#[case] output: &str) {
        let expected = r#"Address("10.0.0.7:4222") confine = { ports = [4222] }"#;
        assert_eq!(describe(output), [expected]);
    }

    #[rstest]
    #[case("cp: cannot create hard link 'work/new' to 'backups/old': Invalid cross-device link")]
    #[case("OSError: [Errno 18] Invalid cross-device link: 'backups/old' -> 'work/new'")]
    fn original_of_a_hard_link_is_named(#[case] line: &str) {
        let expected = r#"Link("DIR/backups/old") confine = { write = ["DIR/backups"] }"#;
        assert_eq!(describe(line), [expected]);
    }

    #[rstest]
    #[case("/bin/sh: 1: ./run.sh: Permission denied")]
    #[case("touch: cannot touch 'work/locked': Permission denied")]
    #[case("curl: (7) Failed to connect to 127.0.0.1 port 40001 after 0 ms")]
    #[case("ops@host: Permission denied (publickey).")]
    #[case("nats: permissions violation for publish to orders")]
    fn other_errors_are_no_denials(#[case] line: &str) {
        assert_eq!(describe(line), [""; 0]);
    }

    #[rstest]
    #[case("./backup.sh: 3: cannot create log: Permission denied")]
    #[case("tee: log: Permission denied")]
    fn relative_path_that_does_not_exist_gets_no_directory(#[case] line: &str) {
        assert_eq!(describe(line), [r#"Path("log") "#]);
    }

    #[test]
    fn denial_without_a_place_is_reported() {
        let line = "PermissionError: [Errno 13] Permission denied";
        assert_eq!(describe(line), ["Unknown "]);
    }
}
