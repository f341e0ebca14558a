//! What the backups of a connection remember about an account, for the time when servers can't list it.

use std::collections::BTreeMap;
use std::time::Instant;

use super::size_bounds::{LeafLink, ListSize};

#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// When the meta leader first and last failed to respond, unless it has responded since.
    pub(crate) meta_lost_at: Option<(Instant, Instant)>,
    /// Until when it is not asked, because the server is on the side of a partition that lacks it.
    pub(crate) avoids_meta_until: Option<Instant>,
    pub(crate) streams: BTreeMap<String, KnownStream>,
    /// The size of the list of streams, when all of them last responded.
    pub(crate) list_size: Option<ListSize>,
    /// Whether the connected server has leaf connections of the account, at a connect count.
    pub(crate) has_leaves: Option<(u64, bool)>,
}

#[derive(Debug, Default)]
pub(crate) struct KnownStream {
    /// Whether its leader did not respond to the last request.
    pub(crate) is_silent: bool,
    pub(crate) consumers: BTreeMap<String, KnownConsumer>,
    /// The size of the list of those that responded.
    pub(crate) list_size: Option<ListSize>,
    /// Set if its responses can cross a leaf connection.
    pub(crate) link: Option<LeafLink>,
    /// The state in which its gaps were compared, the connect count, and the time.
    pub(crate) confirmed: Option<(String, u64, Instant)>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct KnownConsumer {
    pub(crate) is_silent: bool,
    pub(crate) is_short_lived: bool,
}

impl Memory {
    /// Returns what also holds for a connection to another server. If the last one `is_lost`, so can any stream be.
    pub(crate) fn for_next_server(&self, is_lost: bool) -> Self {
        let streams = self.streams.iter().map(|(name, known)| {
            let known = KnownStream {
                is_silent: known.is_silent || is_lost,
                consumers: known.consumers.clone(),
                list_size: known.list_size,
                link: known.link.clone(),
                confirmed: None,
            };
            (name.clone(), known)
        });
        Self {
            meta_lost_at: self.meta_lost_at,
            avoids_meta_until: None,
            streams: streams.collect(),
            list_size: self.list_size,
            has_leaves: None,
        }
    }
}
