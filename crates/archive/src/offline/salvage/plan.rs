//! Decides which messages of the sources a stream has, and which sequences are lost.
//!
//! A tombstone, an index, a rollup, a first sequence or an intact part of a message archive proves a deletion. The
//! limits of the stream are applied afterwards. A message is possibly revived if a newer source lacks it without such a
//! proof, if its tombstone may be destroyed in all sources, or if a limit evicted it unless a deletion made room first.

use super::evictions::{possibly_evicted, replaced, within_limits};
use super::merge::merged;
use super::ranges::Ranges;
use super::report::LostRange;
use super::survey::Survey;
use crate::{Archive, ArchiveError, MessageTotals, Result, StreamMeta};
use lifeboat_model::internal::{RemovalRules, Retention, Sequences, time_text};

/// The messages to save.
pub(super) struct Plan {
    pub(super) archive: Archive,
    pub(super) live: Sequences,
    pub(super) totals: MessageTotals,
    /// The size of the largest record.
    pub(super) largest: u64,
    /// The last sequence that the stream had used.
    pub(super) last_sequence: u64,
    pub(super) lost: Vec<LostRange>,
    pub(super) deleted: u64,
    pub(super) possibly_revived: u64,
    /// Number of messages beyond the limits of the configuration.
    pub(super) evicted: u64,
    /// Whether a source shows which messages the stream had at the end.
    pub(super) is_exact: bool,
}

/// What the consumers show about the messages.
#[derive(Clone, Copy)]
pub(super) struct Consumed {
    /// The stream had the sequences up to this one.
    pub(super) reached: u64,
    /// It had removed the messages up to this one.
    pub(super) completed: u64,
}

/// The messages of all sources without the deleted ones.
struct Combined {
    live: Sequences,
    /// Those that a source lacks without a proof of their deletion.
    revived: Sequences,
    /// The sequences of which some source has a record.
    known: Sequences,
    deleted: u64,
}

/// Returns the sources than which no other one is known to be newer.
fn newest(surveys: &[Survey]) -> impl Iterator<Item = &Survey> {
    let age = surveys.iter().map(Survey::age).max();
    surveys.iter().filter(move |one| Some(one.age()) == age)
}

/// Whether a source shows which messages the stream had at the end.
fn is_exact(surveys: &[Survey]) -> bool {
    newest(surveys).any(|one| one.is_exact)
}

fn is_append_only(meta: &StreamMeta) -> bool {
    let rules = RemovalRules::of(&meta.config);
    rules.denies_deletions && rules.denies_purges && !rules.can_remove_plain_messages()
}

/// Returns the messages that the newest sources lack, where a removed block looks like a lost one.
fn lacked_by_newest(surveys: &[Survey], live: &Sequences) -> Sequences {
    let mut lacked = Sequences::new();
    if !is_exact(surveys) {
        lacked = newest(surveys).fold(live.clone(), |rest, one| rest - &one.present);
    }
    for survey in newest(surveys).filter(|one| !one.is_exact) {
        let mut absent = live - &survey.present;
        for (first, last) in survey.damaged.iter() {
            absent.remove_range(first..=last);
        }
        lacked |= absent;
    }
    lacked
}

fn combine(surveys: &[Survey], meta: &StreamMeta, consumed: Consumed) -> Combined {
    let (mut live, mut revived, mut known) = (Sequences::new(), Sequences::new(), Sequences::new());
    for survey in surveys {
        live |= survey.live();
        known |= &survey.present | &survey.deleted;
        known |= &survey.removed_later;
    }
    let offered = live.len();
    for survey in surveys {
        let absent = absent_from(survey, &live);
        live -= &survey.deleted;
        live.remove_range(..survey.first);
        revived |= &survey.removed_later;
        match survey.gaps_are_deletions {
            true => live -= absent,
            false => revived |= absent,
        }
    }
    if !is_append_only(meta) {
        revived |= lacked_by_newest(surveys, &live);
    }
    let mut completed = revived.clone();
    completed.remove_range(consumed.completed.saturating_add(1)..);
    live -= completed;
    Combined {
        deleted: offered - live.len(),
        live,
        revived,
        known,
    }
}

impl Plan {
    /// `is_own_config` is whether the configuration is that of the newest source.
    pub(super) fn new(
        surveys: &[Survey],
        meta: &StreamMeta,
        is_own_config: bool,
        consumed: Consumed,
    ) -> Result<Self> {
        let Combined {
            mut live,
            mut revived,
            known,
            deleted,
        } = combine(surveys, meta, consumed);
        let archive = merged(surveys, &live);
        let last_time_ns = surveys
            .iter()
            .filter_map(|survey| survey.last_time_ns)
            .max();
        let mut evicted = 0;
        if !matches!(surveys, [only] if only.is_exact && is_own_config) {
            live -= replaced(surveys, &live, meta, is_exact(surveys))?;
            evicted = live.len();
            live = within_limits(&archive, live, meta, last_time_ns)?;
            evicted -= live.len();
        }
        if !is_exact(surveys) {
            revived |= possibly_evicted(surveys, &live, meta)?;
        }
        let last = surveys
            .iter()
            .map(|survey| survey.last)
            .fold(consumed.reached, u64::max);
        let unconfirmed = live.rank(last_unconfirmed(surveys, meta, last));
        revived.remove_range(..=last_unconfirmed(surveys, meta, last));
        let mut plan = Self {
            archive,
            possibly_revived: unconfirmed + revived.intersection_len(&live),
            last_sequence: surveys
                .iter()
                .map(|survey| survey.used)
                .chain(live.max())
                .fold(last, u64::max),
            lost: lost_ranges(surveys, &known, last, consumed),
            live,
            totals: MessageTotals::default(),
            largest: 0,
            deleted,
            evicted,
            is_exact: is_exact(surveys),
        };
        plan.measure()?;
        let retention = RemovalRules::of(&meta.config).limits;
        if plan.has_evicted_all_before(&retention, last_time_ns) {
            let first = plan.live.min();
            // A size limit allows only an estimate, which must not excuse visible damage.
            let is_damage = |range: &LostRange| retention.bytes.is_some() && !range.may_be_deleted;
            plan.lost
                .retain(|range| Some(range.first_sequence) > first || is_damage(range));
        }
        // A lost message no longer evicts an older one.
        let lost = plan
            .lost
            .iter()
            .filter_map(|range| Some(range.last_sequence? - range.first_sequence + 1));
        if evicted > 0
            && !surveys
                .iter()
                .any(|survey| survey.is_exact && survey.last == last)
        {
            plan.possibly_revived = lost
                .fold(plan.possibly_revived, u64::saturating_add)
                .min(plan.live.len());
        }
        Ok(plan)
    }

    /// Reads the messages for their totals, and for the times around the lost ones.
    fn measure(&mut self) -> Result<()> {
        let (mut ranges, mut count) = (self.lost.iter_mut().peekable(), 0);
        let text = |time_ns: Option<i64>| time_ns.map(|time_ns| time_text(Some(time_ns)));
        self.archive.messages(Some(&self.live), &mut |message| {
            while let Some(range) = ranges.next_if(|range| range.first_sequence < message.sequence)
            {
                (range.after, range.before) =
                    (text(self.totals.last_time_ns), text(Some(message.time_ns)));
            }
            self.totals.add(message);
            self.largest = self.largest.max(message.stored_bytes());
            count += 1;
            Ok(())
        })?;
        for range in ranges {
            range.after = text(self.totals.last_time_ns);
        }
        if count != self.live.len() {
            let detail =
                "a source changed while it was read; stop its server, or copy a failing disk first";
            return Err(ArchiveError::unsupported("this source", detail));
        }
        Ok(())
    }

    /// Whether the limits leave no room for a message before the first one.
    fn has_evicted_all_before(&self, retention: &Retention, last_time_ns: Option<i64>) -> bool {
        let age_ns = last_time_ns
            .zip(self.totals.first_time_ns)
            .map(|(last, first)| last.abs_diff(first));
        // The previous message is assumed to be as large as the others.
        let with_previous = |amount: u64| amount.saturating_add(amount / self.live.len().max(1));
        retention
            .messages
            .is_some_and(|limit| self.live.len() >= limit)
            || retention
                .bytes
                .is_some_and(|limit| with_previous(self.totals.bytes) > limit)
            || retention
                .age_ns
                .zip(age_ns)
                .is_some_and(|(limit, age_ns)| age_ns >= limit)
    }
}

/// Returns the messages that a source lacks, although it has no damage there.
fn absent_from(survey: &Survey, messages: &Sequences) -> Sequences {
    let mut absent = messages - &survey.present;
    for (first, last) in survey.suspect.with_all_after(survey.last).iter() {
        absent.remove_range(first..=last);
    }
    absent
}

/// Returns the last message whose tombstone can be destroyed in all sources.
fn last_unconfirmed(surveys: &[Survey], meta: &StreamMeta, last: u64) -> u64 {
    let exact_until = surveys
        .iter()
        .filter(|one| one.is_exact)
        .map(|one| one.last.saturating_add(2))
        .max();
    let blind = surveys
        .iter()
        .map(|survey| survey.damaged.with_all_after(survey.last.saturating_add(1)));
    let blind = blind.fold(
        Ranges::of(exact_until.unwrap_or(0), last.saturating_add(1)),
        |all, own| all.intersection(&own),
    );
    let newest = blind.iter().next_back().filter(|_| !is_append_only(meta));
    newest.map_or(0, |(first, _)| first.saturating_sub(1))
}

fn lost_ranges(
    surveys: &[Survey],
    known: &Sequences,
    last: u64,
    consumed: Consumed,
) -> Vec<LostRange> {
    // An index that lists a message is better evidence than an ack floor above it.
    let completed = if is_exact(surveys) {
        0
    } else {
        consumed.completed
    };
    let first =
        (surveys.iter().map(|survey| survey.first)).fold(completed.saturating_add(1), u64::max);
    let suspect = (surveys.iter()).map(|survey| survey.suspect.with_all_after(survey.last));
    let lost = suspect.fold(Ranges::of(first, last), |all, own| all.intersection(&own));
    let lost = lost.without(known);
    let ranges = lost.iter().map(|(first, end)| LostRange {
        first_sequence: first,
        last_sequence: Some(end),
        may_be_deleted: !surveys.iter().any(|one| one.damaged.overlaps(first, end))
            && !surveys.iter().all(|one| one.last < end),
        ..LostRange::default()
    });
    // The intact end of another disk is that of the stream. A backup is older.
    let is_closed = |cut: &Survey| {
        let mut others = surveys
            .iter()
            .filter(|other| !other.has_open_end && (other.source.is_store || !cut.source.is_store));
        others.any(|other| other.last > cut.last || (other.last == cut.last && other.is_exact))
    };
    let is_open = surveys
        .iter()
        .any(|survey| survey.has_open_end && !is_closed(survey))
        || surveys.iter().all(|one| one.last < consumed.reached);
    let end = is_open.then(|| LostRange {
        first_sequence: last.saturating_add(1),
        ..LostRange::default()
    });
    ranges.chain(end).collect()
}
