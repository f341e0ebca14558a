//! The settings of a file that the servers of one cluster get.

use std::collections::BTreeMap;
use std::time::Duration;

use super::settings::{Key, write_lines};

/// The blocks that the harness writes itself.
const OWN_BLOCKS: [&str; 5] = ["jetstream", "cluster", "gateway", "leafnodes", "accounts"];
/// The default `lame_duck_duration` of servers.
const LAME_DUCK: Duration = Duration::from_secs(120);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The values, as a configuration has them.
#[derive(Debug, Clone, Default)]
pub(crate) struct FileSettings {
    pub(crate) values: BTreeMap<Key, String>,
}

impl FileSettings {
    pub(crate) fn get(&self, key: &[&str]) -> Option<&str> {
        let key: Key = key.iter().map(ToString::to_string).collect();
        self.values.get(&key).map(String::as_str)
    }

    /// Returns a text without its quotes.
    pub(crate) fn text(&self, key: &[&str]) -> Option<&str> {
        self.get(key)?.strip_prefix('"')?.strip_suffix('"')
    }

    /// Returns the lines of a block. The top level has none of the blocks that the harness writes.
    pub(crate) fn lines(&self, block: &[&str]) -> Vec<String> {
        let inside = self.values.iter().filter_map(|(key, value)| {
            let (outer, inner) = key.split_at_checked(block.len())?;
            let is_own = block.is_empty() && OWN_BLOCKS.contains(&key.first()?.as_str());
            (outer == block && !is_own).then_some((inner, value.as_str()))
        });
        let (lines, indent) = (write_lines(inside).into_iter(), "  ".repeat(block.len()));
        lines.map(|(line, _)| format!("{indent}{line}")).collect()
    }

    /// Returns how long lame duck mode can last, if the file has a setting for it.
    pub(crate) fn lame_duck(&self) -> Option<Duration> {
        match self.text(&["lame_duck_duration"]) {
            Some(text) => {
                Some(humantime::parse_duration(text).map_or(LAME_DUCK, |time| time.min(DAY)))
            }
            None => self.get(&["lame_duck_grace_period"]).map(|_| LAME_DUCK),
        }
    }
}
