//! The digests that earlier releases computed for unchanged drills. Without them, their runs would count as those of
//! other drills, and be dropped or repeated.

use std::collections::BTreeMap;

use crate::scenario::Source;

/// The current digests of drills, by their earlier ones.
#[derive(Debug, Clone, Default)]
pub(crate) struct CurrentDigests(BTreeMap<String, String>);

impl CurrentDigests {
    pub(crate) fn add<'a>(&mut self, sources: impl IntoIterator<Item = &'a Source>) {
        for source in sources {
            let current = source.drill_digest();
            let earlier = source.earlier_digests();
            self.0.extend(earlier.map(|old| (old, current.clone())));
        }
    }

    /// Replaces an earlier digest by the current one.
    pub(super) fn update(&self, digest: &mut String) {
        if let Some(current) = self.0.get(digest) {
            digest.clone_from(current);
        }
    }
}
