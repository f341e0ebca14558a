//! Selects streams by patterns of their names.

use glob::Pattern;

use super::finding::{Finding, Findings, topics};
use super::text::did_you_mean;

/// Prefix of placeholder streams. While a stream is replaced, its placeholder rejects new messages. It stores
/// none.
pub const PLACEHOLDER_PREFIX: &str = "lifeboat-replacing-";
/// Begins the names of the empty streams that a restore creates for a moment. A kill can leave one behind.
pub const PLACEMENT_PROBE_PREFIX: &str = "lifeboat-placement-";

/// Selects streams by name.
#[derive(Debug, Clone, Default)]
pub struct NameFilter {
    /// Selects names that match one of these patterns. If there are none, all names are selected.
    pub include: Vec<Pattern>,
    /// Excludes names that match one of these patterns.
    pub exclude: Vec<Pattern>,
}

fn is_name(pattern: &Pattern) -> bool {
    Pattern::escape(pattern.as_str()) == pattern.as_str()
}

impl NameFilter {
    /// Whether a name is selected. Placeholders and probes never are.
    pub fn matches(&self, name: &str) -> bool {
        let matches_any =
            |patterns: &[Pattern]| patterns.iter().any(|pattern| pattern.matches(name));
        let is_included = self.include.is_empty() || matches_any(&self.include);
        let is_temporary =
            name.starts_with(PLACEHOLDER_PREFIX) || name.starts_with(PLACEMENT_PROBE_PREFIX);
        is_included && !matches_any(&self.exclude) && !is_temporary
    }

    /// Returns a suggestion for the first pattern: see [`did_you_mean`].
    pub fn did_you_mean<S: AsRef<str>>(&self, names: &[S]) -> String {
        let first = self.include.first();
        first.map_or_else(String::new, |first| did_you_mean(first.as_str(), names))
    }

    /// Returns the error message for a filter that selects none of an account's streams.
    pub fn no_match_message<S: AsRef<str>>(&self, names: &[S]) -> String {
        format!(
            "none of the account's {} streams matches the selected names{}",
            names.len(),
            self.did_you_mean(names)
        )
    }

    /// Finds the patterns of `include` that match none of an account's streams. A pattern without wildcards names a stream that
    /// the backup should have.
    pub fn find_unmatched<S: AsRef<str>>(&self, names: &[S]) -> Findings {
        let matches = |pattern: &Pattern| names.iter().any(|name| pattern.matches(name.as_ref()));
        let unmatched = self.include.iter().filter(|pattern| !matches(pattern));
        let describe = |pattern: &Pattern| {
            // Users know a bucket by its own name.
            let mut buckets = ["KV_", "OBJ_"]
                .iter()
                .map(|prefix| format!("{prefix}{pattern}"));
            let bucket = buckets.find(|bucket| names.iter().any(|name| name.as_ref() == bucket));
            let suggestion = did_you_mean(bucket.as_deref().unwrap_or(pattern.as_str()), names);
            let text = format!("`{pattern}` matches nothing{suggestion}");
            if is_name(pattern) {
                Finding::new(topics::NO_STREAMS, text).of_stream(pattern.as_str())
            } else {
                Finding::new(topics::UNUSED_PATTERN, text)
            }
        };
        unmatched.map(describe).collect()
    }

    /// Whether `include` names every stream that it selects, without wildcards.
    pub fn has_only_names(&self) -> bool {
        !self.include.is_empty() && self.include.iter().all(is_name)
    }

    /// Whether the filter has patterns, and so may exclude streams.
    pub fn has_patterns(&self) -> bool {
        !self.include.is_empty() || !self.exclude.is_empty()
    }
}
