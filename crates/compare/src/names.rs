//! Names with wildcards, which the tables separate by spaces.

use serde::Deserialize;

#[derive(Debug, Clone, Deserialize)]
#[serde(from = "String")]
pub(crate) struct Names(Vec<glob::Pattern>);

impl From<String> for Names {
    fn from(text: String) -> Self {
        Self(text.split(' ').flat_map(glob::Pattern::new).collect())
    }
}

impl Names {
    pub(crate) fn only(name: &str) -> Self {
        Self(
            glob::Pattern::new(&glob::Pattern::escape(name))
                .into_iter()
                .collect(),
        )
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| pattern.matches(name))
    }
}
