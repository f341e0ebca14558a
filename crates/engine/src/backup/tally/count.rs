//! Counts a snapshot against its sources. It reads only files.

use std::path::Path;

use super::fates::{Fates, Inquest};
use super::join::{Key, Record, join};
use super::result::{Beginning, Lack, SourceKind, Tally};
use super::source::Source;
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::Content;
use crate::backup::undo::{MessageId, digest};
use crate::copies::SourcePosition;
use lifeboat_archive::model::effects::publisher_id_of;
use lifeboat_archive::model::stream_differences;
use lifeboat_archive::{Message, Sequences};

/// The side of the snapshot in a join. The sources follow.
const SNAPSHOT: usize = 0;

pub(super) struct Census<'a> {
    pub(super) snapshot: &'a StreamBackup,
    /// In the order of their kinds, and the first replaced stream first.
    pub(super) sources: &'a [Source],
    pub(super) beginning: Beginning,
    pub(super) began_ns: i64,
    pub(super) now_ns: i64,
    pub(super) scratch: &'a Path,
}

/// What the identities of the messages show.
struct Presence {
    /// The messages of the snapshot that the recovery has added.
    returned: Sequences,
    /// For each source, the messages that neither the snapshot nor an earlier source has.
    absent: Vec<Sequences>,
}

impl Census<'_> {
    pub(super) fn count(&self) -> Result<Tally> {
        let Presence { returned, absent } = self.find_presence()?;
        let unmatched = self.remove_doubles(&absent)?;
        let mut tally = Tally {
            came_back: returned.len(),
            kept: self.snapshot.scan.live.len() - returned.len(),
            ..Tally::default()
        };
        for ((source, absent), unmatched) in self.sources.iter().zip(&absent).zip(unmatched) {
            tally.replaced += absent.len() - unmatched.len();
            let inquest = Inquest {
                source,
                snapshot: self.snapshot,
                before: self.before(),
                all_sources: self.sources,
                now_ns: self.now_ns,
            };
            tally.add(source, &inquest.explain(unmatched)?);
        }
        if let Some(before) = self.before() {
            tally.compare_setup(before, self.snapshot)?;
        }
        Ok(tally)
    }

    /// Returns the stream as the recovery has found it, if it was replaced.
    fn before(&self) -> Option<&StreamBackup> {
        let first = self.sources.first()?;
        (self.beginning == Beginning::Replaced && first.kind == SourceKind::Replaced)
            .then_some(&first.backup)
    }

    fn find_presence(&self) -> Result<Presence> {
        let mut sides = vec![Content::of(self.snapshot)];
        sides.extend(self.sources.iter().map(Source::content));
        let (mut republished, mut restored) = (Sequences::new(), Sequences::new());
        let mut absent = vec![Sequences::new(); self.sources.len()];
        let key_of = |side, message: &Message<'_>| {
            let id = MessageId::of(message);
            if side == SNAPSHOT && id.time_ns < message.time_ns && message.time_ns >= self.began_ns
            {
                republished.insert(message.sequence);
            }
            Some([id.time_ns.cast_unsigned(), id.content])
        };
        join(&sides, self.scratch, key_of, |records| {
            add_absent(records, &mut absent);
            if self.is_restored(records) {
                let present = records.iter().filter(|record| record.side == SNAPSHOT);
                restored.extend(present.map(|record| record.sequence));
            }
        })?;
        Ok(Presence {
            returned: restored | republished,
            absent,
        })
    }

    /// Whether a restore has taken a message from a backup, a disk or a mirror.
    fn is_restored(&self, records: &[Record]) -> bool {
        let mut sources = records
            .iter()
            .filter_map(|record| record.side.checked_sub(1))
            .peekable();
        // A restore that was refused has replaced nothing.
        let was_lacking = match self.before() {
            Some(_) => sources.peek() != Some(&0),
            None => self.beginning == Beginning::Absent,
        };
        was_lacking && sources.any(|source| self.sources[source].kind != SourceKind::Replaced)
    }

    /// Returns the absent messages without those that the stream has with another time.
    fn remove_doubles(&self, absent: &[Sequences]) -> Result<Vec<Sequences>> {
        if absent.iter().all(Sequences::is_empty) {
            return Ok(absent.to_vec());
        }
        let mut sides = vec![Content::of(self.snapshot)];
        let sources = self.sources.iter().zip(absent);
        sides.extend(sources.map(|(source, absent)| source.content().only(absent)));
        let mut unmatched = absent.to_vec();
        let key_of = |_, message: &Message<'_>| alias_of(message);
        join(&sides, self.scratch, key_of, |records| {
            let doubles = records.iter().filter(|_| records[0].side == SNAPSHOT);
            for record in doubles.filter(|record| record.side != SNAPSHOT) {
                unmatched[record.side - 1].remove(record.sequence);
            }
        })?;
        Ok(unmatched)
    }
}

/// A coarse clock can give equal messages the same time. If a source has three of them and the snapshot two, the third is absent.
fn add_absent(records: &[Record], absent: &mut [Sequences]) {
    let mut covered = 0;
    for side in records.chunk_by(|record, next| record.side == next.side) {
        if let Some(source) = side[0].side.checked_sub(1) {
            absent[source].extend(side.iter().skip(covered).map(|record| record.sequence));
        }
        covered = covered.max(side.len());
    }
}

/// A publisher's retry has a new time, and so has a message that a stream copies from its source again.
fn alias_of(message: &Message<'_>) -> Option<Key> {
    let origin = SourcePosition::origin_of(message).map(digest);
    let alias = origin.or_else(|| publisher_id_of(message.headers).map(digest))?;
    Some([alias, MessageId::of(message).content])
}

impl Tally {
    fn add(&mut self, source: &Source, fates: &Fates) {
        self.finished += fates.finished;
        self.expired += fates.expired;
        self.replaced += fates.replaced;
        let lacking = &fates.missing | &fates.undecided;
        if let Some((first, last)) = lacking.min().zip(lacking.max()) {
            self.lacks.push(Lack {
                kind: source.kind.clone(),
                directory: source.backup.files.path.clone(),
                missing: fates.missing.len(),
                undecided: fates.undecided.len(),
                sequences: first..=last,
            });
        }
    }

    fn compare_setup(&mut self, before: &StreamBackup, snapshot: &StreamBackup) -> Result<()> {
        let changes = stream_differences(before.config()?, snapshot.config()?);
        self.changed_settings = changes.into_iter().map(|change| change.field).collect();

        let lasting = before.consumers.iter().filter(|consumer| {
            let is_listed = (snapshot.consumers.iter()).any(|now| now.name == consumer.name);
            consumer.is_durable()
                && !consumer.is_short_lived()
                && !consumer.is_sourcing()
                && !is_listed
        });
        self.lost_consumers = lasting.map(|consumer| consumer.name.clone()).collect();
        Ok(())
    }
}
