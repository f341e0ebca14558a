//! The servers and streams of the simulated cluster.

use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Working,
    Full,
    Empty,
    Slow,
    Stopped,
    Lost,
    Declared,
    Removed,
}

impl Fate {
    /// Those that a disaster causes.
    pub(super) const ALL: [Self; 6] = [
        Self::Working,
        Self::Full,
        Self::Empty,
        Self::Slow,
        Self::Stopped,
        Self::Lost,
    ];

    pub(super) fn responds(self) -> bool {
        matches!(self, Self::Working | Self::Full | Self::Empty)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    Nothing,
    UpToBackup,
    All,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Stream {
    pub(super) peers: Vec<usize>,
    pub(super) is_in_memory: bool,
    /// The peers that have the content, and a consumer that is replicated with it.
    pub(super) holders: Vec<usize>,
    pub(super) content: Content,
    pub(super) saved: Content,
    /// Whether a second consumer, whose only replica is on the first peer, has a position.
    pub(super) has_position: bool,
    /// Whether a plan has said that it can empty the stream.
    pub(super) is_given_up: bool,
}

impl Stream {
    pub(super) fn salvage(&mut self, copies: &BTreeSet<usize>) {
        if !self.is_in_memory && self.holders.iter().any(|node| copies.contains(node)) {
            self.saved = self.content;
        }
    }

    pub(super) fn repair(&mut self) {
        self.content = self.content.max(self.saved);
        self.holders.clone_from(&self.peers);
        self.has_position = true;
    }
}
