//! A model of upstreams and of their copy, which continues as a server would.

use std::collections::BTreeMap;

use crate::backup::family::entries::{CopiedEntry, CopyKind, Entry, UpstreamEntries};
use crate::backup::family::realignment::{CopyContent, Realignment};

/// More than the skew of clocks lies between two messages.
const TICK_NS: i64 = 10_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Mirror,
    /// A source up to nats-server 2.14, which keeps its position whatever happens to its upstream.
    Source,
    /// A later one, which begins anew if its upstream was created again.
    RestartingSource,
}

/// A message is its number, which also gives its time.
#[derive(Debug, Clone, Default)]
pub(super) struct Upstream {
    /// Its index among the sources of the copy.
    pub(super) link: usize,
    pub(super) messages: BTreeMap<u64, u64>,
    pub(super) last_sequence: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Copied {
    link: usize,
    pub(super) sequence: u64,
    origin: u64,
    pub(super) number: u64,
}

#[derive(Debug, Clone)]
pub(super) struct Copy {
    reader: Reader,
    pub(super) messages: Vec<Copied>,
    /// By link.
    pub(super) positions: BTreeMap<usize, u64>,
}

impl Upstream {
    pub(super) fn append(&mut self, number: u64) {
        self.last_sequence += 1;
        self.messages.insert(self.last_sequence, number);
    }

    pub(super) fn entries(&self) -> UpstreamEntries {
        let entries = self.messages.iter().map(|(&sequence, &number)| Entry {
            sequence,
            time_ns: time_of(number),
            digest: number,
        });
        UpstreamEntries {
            entries: entries.collect(),
            last_sequence: self.last_sequence,
            ..UpstreamEntries::default()
        }
    }

    pub(super) fn numbers(&self) -> Vec<u64> {
        self.messages.values().copied().collect()
    }
}

impl Copy {
    pub(super) fn new(reader: Reader) -> Self {
        Self {
            reader,
            messages: Vec::new(),
            positions: BTreeMap::new(),
        }
    }

    pub(super) fn follow(&mut self, upstream: &Upstream) {
        let position = self.positions.entry(upstream.link).or_default();
        for (&origin, &number) in upstream.messages.range(*position + 1..) {
            let next = self.messages.last().map_or(1, |last| last.sequence + 1);
            self.messages.push(Copied {
                link: upstream.link,
                sequence: if self.reader == Reader::Mirror {
                    origin
                } else {
                    next
                },
                origin,
                number,
            });
            *position = origin;
        }
    }

    pub(super) fn kind(&self) -> CopyKind {
        if self.reader == Reader::Mirror {
            CopyKind::Mirror
        } else {
            CopyKind::Source
        }
    }

    fn messages_of(&self, upstream: &Upstream) -> impl Iterator<Item = &Copied> {
        self.messages
            .iter()
            .filter(|message| message.link == upstream.link)
    }

    pub(super) fn entries(&self, upstream: &Upstream) -> Vec<CopiedEntry> {
        let delay_ns = i64::from(self.reader != Reader::Mirror);
        let entries = self.messages_of(upstream).map(|message| CopiedEntry {
            sequence: message.sequence,
            origin: message.origin,
            time_ns: time_of(message.number) + delay_ns,
            digest: message.number,
        });
        entries.collect()
    }

    pub(super) fn numbers(&self, upstream: &Upstream) -> Vec<u64> {
        self.messages_of(upstream)
            .map(|message| message.number)
            .collect()
    }

    pub(super) fn realignment(&self, upstream: &Upstream) -> Realignment {
        let content = CopyContent {
            copied: &self.entries(upstream),
            unremoved: &self
                .messages
                .iter()
                .map(|message| message.sequence)
                .collect(),
            last_sequence: self.messages.last().map_or(0, |last| last.sequence),
            keeps_everything: true,
        };
        match self.kind() {
            CopyKind::Mirror => Realignment::of_mirror(content, &upstream.entries()),
            CopyKind::Source => Realignment::of_source(content, &upstream.entries()),
        }
    }

    /// A server takes its position from the last message, whatever the realignment says.
    pub(super) fn apply(&mut self, upstream: &Upstream, realignment: &Realignment) {
        let removed = &realignment.duplicates | &realignment.copied_again;
        self.messages
            .retain(|message| !removed.contains(message.sequence));
        for message in &mut self.messages {
            message.origin = *realignment
                .origins
                .get(&message.sequence)
                .unwrap_or(&message.origin);
        }
        let position = self
            .messages_of(upstream)
            .last()
            .map_or(0, |last| last.origin);
        self.positions.insert(upstream.link, position);
    }
}

pub(super) fn time_of(number: u64) -> i64 {
    i64::try_from(number).unwrap() * TICK_NS
}
