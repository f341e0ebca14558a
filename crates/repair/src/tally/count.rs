//! Counts a snapshot against its sources. It reads only files.

use std::path::Path;

use parking_lot::Mutex;
use serde_json::Value;

use super::fates::{Fates, Inquest};
use super::join::{Key, Record, join, take};
use super::repeats::{Places, count_repeats, is_lasting};
use super::request::Beginning;
use super::result::{Lack, SourceKind, Tally};
use super::source::Source;
use lifeboat_archive::internal::Message;
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_engine::internal::backup::{Result, StreamBackup};
use lifeboat_engine::internal::copies::SourcePosition;
use lifeboat_engine::internal::undo::{Content, MAX_MARK_BYTES, MessageId, digest};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{Sequences, publisher_id_of, stream_differences};

/// The side of the snapshot in a join. The sources follow.
const SNAPSHOT: usize = 0;

pub(super) struct Census<'a> {
    pub(super) snapshot: &'a StreamBackup,
    /// The consumers of a queue, as their leaders have reported them after the snapshot.
    pub(super) later_consumers: &'a [ConsumerInfo],
    /// In the order of their kinds, and the first replaced stream first.
    pub(super) sources: &'a [Source],
    pub(super) beginning: Beginning,
    pub(super) began_ns: i64,
    /// The number of messages that the recovery is known to have published.
    pub(super) published: u64,
    /// The largest message that the servers accept.
    pub(super) max_payload: u64,
    pub(super) now_ns: i64,
    pub(super) scratch: &'a Path,
}

/// What the identities of the messages show.
struct Presence {
    /// The messages of the snapshot that the recovery has added.
    returned: Sequences,
    /// For each source, the messages that neither the snapshot nor an earlier source has.
    absent: Vec<Sequences>,
    places: Vec<Places>,
}

impl Census<'_> {
    pub(super) fn count(&self) -> Result<Tally> {
        let mut presence = self.find_presence()?;
        self.match_doubles(&mut presence)?;
        self.match_renumbered_copies(&mut presence)?;
        let Presence {
            returned,
            absent,
            places,
        } = presence;
        let mut tally = Tally {
            came_back: returned.len(),
            kept: self.snapshot.scan.live.len() - returned.len(),
            repeats: count_repeats(self.snapshot, self.sources, &places)?,
            ..Tally::default()
        };
        for (source, absent) in self.sources.iter().zip(absent) {
            let inquest = Inquest {
                source,
                snapshot: self.snapshot,
                later_consumers: self.later_consumers,
                before: self.before(),
                all_sources: self.sources,
                republished_and_gone: self.published.saturating_sub(returned.len()),
                now_ns: self.now_ns,
            };
            tally.add(source, &inquest.explain(absent)?);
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
        let (republished, mut restored) = (Mutex::new(Sequences::new()), Sequences::new());
        let mut absent = vec![Sequences::new(); self.sources.len()];
        let mut places = vec![Places::default(); self.sources.len()];
        let key_of = |side, message: &Message<'_>| {
            let id = MessageId::of(message);
            if side == SNAPSHOT && id.time_ns < message.time_ns && message.time_ns >= self.began_ns
            {
                republished.lock().insert(message.sequence);
            }
            Some([id.time_ns.cast_unsigned(), id.content])
        };
        let mut mirrored_before = Sequences::new();
        join(&sides, self.scratch, key_of, |records| {
            add_absent(records, self.sources, &mut absent);
            add_places(records, &mut places);
            let present = records.iter().filter(|record| record.side == SNAPSHOT);
            let present = present.map(|record| record.sequence);
            if self.is_restored(records) {
                restored.extend(present);
            } else if records.iter().any(|record| self.was_mirrored(record)) {
                // What was published again from a mirror has never left it.
                mirrored_before.extend(present);
            }
        })?;
        Ok(Presence {
            returned: (restored | take(&republished)) - mirrored_before,
            absent,
            places,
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

    /// Whether a record shows that the stream is a mirror, and had this message before the recovery.
    fn was_mirrored(&self, record: &Record) -> bool {
        self.source_at(record.side).is_some_and(|source| {
            let is_earlier_state = match self.beginning {
                Beginning::Replaced => source.kind == SourceKind::Replaced,
                Beginning::Kept => source.kind == SourceKind::Salvage,
                Beginning::Absent => false,
            };
            is_earlier_state && source.is_mirror
        })
    }

    /// Finds the absent messages that the stream has with another time.
    fn match_doubles(&self, presence: &mut Presence) -> Result<()> {
        let absent = presence.absent.clone();
        if absent.iter().all(Sequences::is_empty) {
            return Ok(());
        }
        let mut sides = vec![Content::of(self.snapshot)];
        let sources = self.sources.iter().zip(&absent);
        sides.extend(sources.map(|(source, absent)| source.content().only(absent)));
        let size_limit = self.size_limit()?;
        let unmarked = Mutex::new(Sequences::new());
        let key_of = |side: usize, message: &Message<'_>| {
            let kind = self.source_at(side).map(|source| &source.kind);
            alias_of(message, kind).or_else(|| {
                let key = key_if_unmarkable(message, size_limit)?;
                if side == SNAPSHOT && message.time_ns >= self.began_ns {
                    unmarked.lock().insert(message.sequence);
                }
                Some(key)
            })
        };
        let mut doubles = Sequences::new();
        let mut unchanged = Sequences::new();
        if self.before().is_some() {
            unchanged = presence.places[0].up_to(u64::MAX);
        }
        join(&sides, self.scratch, key_of, |records| {
            let present = records[0];
            if present.side != SNAPSHOT {
                return;
            }
            for double in records.iter().filter(|record| record.side != SNAPSHOT) {
                presence.absent[double.side - 1].remove(double.sequence);
                doubles.insert(present.sequence);
            }
            // A publisher's retry is no merit of the recovery.
            let is_copied = |record: &Record| {
                let source = self.source_at(record.side);
                source.is_some_and(|source| matches!(source.kind, SourceKind::Upstream(_)))
            };
            if records.iter().any(is_copied)
                && self.is_restored(records)
                && !unchanged.contains(present.sequence)
            {
                presence.returned.insert(present.sequence);
            }
        })?;
        presence.returned |= doubles & take(&unmarked);
        Ok(())
    }

    /// A restore can give the newer messages of an upstream other sequences. A stream that sources them again then has only their
    /// content in common with its earlier copies.
    fn match_renumbered_copies(&self, presence: &mut Presence) -> Result<()> {
        let Some(before) = self.before() else {
            return Ok(());
        };
        if presence.absent[0].is_empty() || !StreamConfig::of(before.config()?).has_sources() {
            return Ok(());
        }
        let absent = presence.absent[0].clone();
        let sides = [
            Content::of(self.snapshot),
            Content::of(before).only(&absent),
        ];
        let key_of = |side: usize, message: &Message<'_>| {
            let (upstream, _) = SourcePosition::origin_of(message)?;
            let is_candidate = side != SNAPSHOT || message.time_ns >= self.began_ns;
            is_candidate.then(|| [digest(upstream), MessageId::of(message).content])
        };
        join(&sides, self.scratch, key_of, |records| {
            let (copies, earlier) =
                records.split_at(records.partition_point(|record| record.side == SNAPSHOT));
            for (copy, earlier) in copies.iter().zip(earlier) {
                presence.absent[0].remove(earlier.sequence);
                presence.returned.remove(copy.sequence);
            }
        })
    }

    fn source_at(&self, side: usize) -> Option<&Source> {
        side.checked_sub(1).map(|source| &self.sources[source])
    }

    fn size_limit(&self) -> Result<u64> {
        let own = self.snapshot.config()?.get("max_msg_size");
        let own = own.and_then(Value::as_u64).filter(|limit| *limit > 0);
        Ok(own.unwrap_or(u64::MAX).min(self.max_payload))
    }
}

/// A coarse clock can give equal messages the same time. If a source has three of them and the snapshot two, the third is absent.
/// But a mirror has copied the same message twice if a restore of its upstream has given that another sequence.
fn add_absent(records: &[Record], sources: &[Source], absent: &mut [Sequences]) {
    let mut covered = 0;
    for side in records.chunk_by(|record, next| record.side == next.side) {
        if let Some(source) = side[0].side.checked_sub(1)
            && !(sources[source].is_mirror && covered > 0)
        {
            absent[source].extend(side.iter().skip(covered).map(|record| record.sequence));
        }
        covered = covered.max(side.len());
    }
}

fn add_places(records: &[Record], places: &mut [Places]) {
    let mut sides = records.chunk_by(|record, next| record.side == next.side);
    let Some(present) = sides.next().filter(|side| side[0].side == SNAPSHOT) else {
        return;
    };
    for (saved, present) in sides.flat_map(|side| side.iter().zip(present)) {
        places[saved.side - 1].add(saved.sequence, present.sequence);
    }
}

/// A publisher's retry has a new time, and so has a message that a stream copies from its source. The snapshot has no `kind`.
fn alias_of(message: &Message<'_>, kind: Option<&SourceKind>) -> Option<Key> {
    let origin = if let Some(SourceKind::Upstream(name)) = kind {
        Some((name.as_str(), message.sequence))
    } else {
        SourcePosition::origin_of(message)
    };
    let origin = origin.map(digest);
    let alias = origin.or_else(|| publisher_id_of(message.headers).map(digest))?;
    Some([alias, MessageId::of(message).content])
}

/// A message at the size limit is published again without the header that has its time, so only its content identifies it.
fn key_if_unmarkable(message: &Message<'_>, size_limit: u64) -> Option<Key> {
    let size = (message.headers.len() + message.payload.len()) as u64;
    (size + MAX_MARK_BYTES > size_limit).then(|| [0, MessageId::of(message).content])
}

impl Lack {
    fn of(source: &Source, missing: &Sequences, undecided: &Sequences) -> Option<Self> {
        let lacking = missing | undecided;
        let is_saved = !matches!(source.kind, SourceKind::Upstream(_));
        Some(Self {
            kind: source.kind.clone(),
            directory: is_saved.then(|| source.backup.files.path.clone()),
            missing: missing.len(),
            undecided: undecided.len(),
            sequences: lacking.min()?..=lacking.max()?,
        })
    }
}

impl Tally {
    fn add(&mut self, source: &Source, fates: &Fates) {
        self.finished += fates.finished;
        self.expired += fates.expired;
        self.replaced += fates.replaced;
        (self.lacks).extend(Lack::of(source, &fates.missing, &fates.undecided));
        (self.unconfirmed).extend(Lack::of(source, &Sequences::new(), &fates.delivered));
    }

    fn compare_setup(&mut self, before: &StreamBackup, snapshot: &StreamBackup) -> Result<()> {
        let changes = stream_differences(before.config()?, snapshot.config()?);
        self.changed_settings = changes.into_iter().map(|change| change.field).collect();

        let lasting = before.consumers.iter().filter(|consumer| {
            let is_listed = (snapshot.consumers.iter()).any(|now| now.name == consumer.name);
            is_lasting(consumer) && !is_listed
        });
        self.lost_consumers = lasting.map(|consumer| consumer.name.clone()).collect();
        Ok(())
    }
}
