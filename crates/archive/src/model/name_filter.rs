//! Selects streams by patterns of their names.

use glob::Pattern;

use super::text::did_you_mean;

/// Prefix of placeholder streams. While a stream is replaced, its placeholder rejects new messages. It stores
/// none.
pub const PLACEHOLDER_PREFIX: &str = "lifeboat-replacing-";

/// Selects streams by name.
#[derive(Debug, Clone, Default)]
pub struct NameFilter {
    /// Selects names that match one of these patterns. If there are none, all names are selected.
    pub include: Vec<Pattern>,
    /// Excludes names that match one of these patterns.
    pub exclude: Vec<Pattern>,
}

impl NameFilter {
    /// Whether a name is selected. Placeholder streams never are.
    pub fn matches(&self, name: &str) -> bool {
        let matches_any =
            |patterns: &[Pattern]| patterns.iter().any(|pattern| pattern.matches(name));
        let is_included = self.include.is_empty() || matches_any(&self.include);
        is_included && !matches_any(&self.exclude) && !name.starts_with(PLACEHOLDER_PREFIX)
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

    /// Describes each pattern of `include` that matches none of an account's streams.
    #[doc(hidden)]
    pub fn describe_unmatched<S: AsRef<str>>(&self, names: &[S]) -> Vec<String> {
        let matches = |pattern: &Pattern| names.iter().any(|name| pattern.matches(name.as_ref()));
        let unmatched = self.include.iter().filter(|pattern| !matches(pattern));
        let describe = |pattern: &Pattern| {
            // Users know a bucket by its own name.
            let mut buckets = ["KV_", "OBJ_"]
                .iter()
                .map(|prefix| format!("{prefix}{pattern}"));
            let bucket = buckets.find(|bucket| names.iter().any(|name| name.as_ref() == bucket));
            let suggestion = did_you_mean(bucket.as_deref().unwrap_or(pattern.as_str()), names);
            format!("`{pattern}` matches nothing{suggestion}")
        };
        unmatched.map(describe).collect()
    }

    /// Whether the filter has patterns, and so may exclude streams.
    pub fn has_patterns(&self) -> bool {
        !self.include.is_empty() || !self.exclude.is_empty()
    }
}
