//! Reads the errors in the server logs of a run.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;

const MAX_LOG_BYTES: u64 = 64 << 20;
const MAX_ERRORS: usize = 100;
const MAX_LETTERS: usize = 300;
/// Every drill stops servers, and it is chance whether a peer writes to one at that moment.
const LOST_CONNECTIONS: [&str; 3] = ["broken pipe", "connection reset", "connection refused"];

/// Returns an example of each kind of error, by the words that all its lines share.
pub(super) fn read_errors(artifacts: &Path) -> BTreeMap<String, String> {
    let nodes = fs::read_dir(artifacts.join("nodes"))
        .into_iter()
        .flatten()
        .flatten();
    let logs = nodes.flat_map(|node| File::open(node.path().join("server.log")));
    let lines = logs.flat_map(|log| {
        BufReader::new(log.take(MAX_LOG_BYTES))
            .split(b'\n')
            .map_while(Result::ok)
    });

    let mut errors = BTreeMap::new();
    for line in lines {
        let line = String::from_utf8_lossy(&line);
        if let Some((_, text)) = line.split_once(" [ERR] ").or(line.split_once(" [FTL] "))
            && errors.len() < MAX_ERRORS
            && !LOST_CONNECTIONS.iter().any(|reason| text.contains(reason))
        {
            errors
                .entry(kind_of(text))
                .or_insert_with(|| without_json(text).chars().take(MAX_LETTERS).collect());
        }
    }
    errors
}

/// Servers append whole requests to some errors.
fn without_json(text: &str) -> &str {
    let words = text.split('{').next().unwrap_or(text);
    words.trim_end_matches([' ', ':', '"'])
}

/// Leaves out addresses, numbers, ids, and names in quotes or capitals.
fn kind_of(text: &str) -> String {
    let words = text
        .split(' ')
        .map(|word| word.trim_end_matches([':', ',']));
    Vec::from_iter(words.filter(|word| {
        word.chars().all(char::is_alphabetic) && word.chars().skip(1).all(char::is_lowercase)
    }))
    .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_differ_in_names_are_one_error() {
        let artifacts = tempfile::tempdir().unwrap();
        let node = artifacts.path().join("nodes/n1");
        fs::create_dir_all(&node).unwrap();
        let log = "[1] 12:00 [ERR] Stream 'APP > A' failed at 5\n[1] 12:01 [ERR] Stream 'APP > B' failed at 7\n[1] 12:02 [INF] Ready\n[1] 12:03 [ERR] Error flushing: writev: broken pipe\n";
        fs::write(node.join("server.log"), log).unwrap();
        assert_eq!(
            Vec::from_iter(read_errors(artifacts.path()).into_values()),
            ["Stream 'APP > A' failed at 5"]
        );
    }
}
