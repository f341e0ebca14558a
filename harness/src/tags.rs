//! The tags of nodes, by which servers place streams.

use crate::builder::ClusterBuilder;

impl ClusterBuilder {
    /// Sets the tags of the next node, for the placement of streams. Call it once for each node, in order.
    #[must_use]
    pub fn tags<I: IntoIterator<Item = S>, S: Into<String>>(mut self, tags: I) -> Self {
        self.tags.push(tags.into_iter().map(Into::into).collect());
        self
    }

    /// Keeps the replicas of a stream on nodes with different [tags](ClusterBuilder::tags) that start with this prefix,
    /// such as `zone:`.
    #[must_use]
    pub fn unique_tag(mut self, prefix: impl Into<String>) -> Self {
        self.unique_tag = Some(prefix.into());
        self
    }

    /// Gives a tag to all nodes, also to those that are added later.
    #[must_use]
    pub fn common_tag(mut self, tag: impl Into<String>) -> Self {
        self.common_tag = Some(tag.into());
        self
    }
}
