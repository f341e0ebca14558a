//! Compares the sources of a stream, so that different histories are never mixed.
//!
//! Two sources fork if they used a sequence for different messages, if the later source has messages that the earlier
//! had removed, or if one stream was created after all messages of the other and shares none. With `--prefer`, the
//! other source counts up to their last common message.

use std::collections::{BTreeMap, BTreeSet};

use super::merge::{Part, merge};
use super::report::Fork;
use super::survey::Survey;
use crate::resync::Stamp;
use crate::{Message, Result, VisitStop};
use lifeboat_model::internal::continuity::{
    Counts, End, Mark, Parting, Relation, Remains, Sighting, relate_remains,
};
use lifeboat_model::internal::{RemovalRules, Sequences, parse_time_ns, time_text};

/// Two sources by their numbers, the lower one first.
type Pair = (usize, usize);

/// What a comparison has found.
#[derive(Default)]
pub(super) struct Agreement {
    /// A fork that the preferences do not decide.
    pub(super) fork: Option<Fork>,
    /// The forks that they decide, in sentences.
    pub(super) notes: Vec<String>,
    /// The numbers of the sources that have lost such a fork.
    pub(super) losers: BTreeSet<usize>,
    /// The messages of which the sources have different lengths of the subject, and nothing shows the right one.
    pub(super) ambiguous: Sequences,
}

struct Comparison<'a> {
    surveys: &'a [Survey],
    last_common: BTreeMap<Pair, u64>,
    forks: BTreeMap<Pair, Fork>,
    /// The previous sequence, with the sources that have it.
    previous: Vec<(usize, Stamp)>,
    /// The messages of each source in which a length is damaged.
    outvoted: Vec<Sequences>,
    /// The sources that only their names connect, in sentences.
    doubts: Vec<String>,
    ambiguous: Sequences,
}

/// Compares the sources. Those that lose a fork keep only their messages before it.
pub(super) fn reconcile(surveys: &mut [Survey]) -> Result<Agreement> {
    if surveys.len() < 2 {
        return Ok(Agreement::default());
    }
    let parts: Vec<_> = surveys
        .iter()
        .map(|survey| Part::new(survey, survey.present.clone()))
        .collect();
    let mut comparison = Comparison {
        surveys,
        last_common: BTreeMap::new(),
        forks: BTreeMap::new(),
        previous: Vec::new(),
        outvoted: vec![Sequences::new(); surveys.len()],
        doubts: Vec::new(),
        ambiguous: Sequences::new(),
    };
    merge(&parts, None, &mut |messages| {
        comparison.add(messages);
        Ok(())
    })?;
    for left in 0..surveys.len() {
        for right in left + 1..surveys.len() {
            comparison.add_relation(left, right);
        }
    }
    let Comparison {
        forks,
        outvoted,
        ambiguous,
        doubts,
        ..
    } = comparison;
    for (survey, outvoted) in surveys.iter_mut().zip(outvoted) {
        survey.suspect = survey
            .suspect
            .iter()
            .chain(outvoted.iter().map(|one| (one, one)))
            .collect();
        survey.present -= outvoted;
    }
    let mut agreement = decide(surveys, forks);
    agreement.notes.extend(doubts);
    Ok(Agreement {
        ambiguous,
        ..agreement
    })
}

fn decide(surveys: &mut [Survey], forks: BTreeMap<Pair, Fork>) -> Agreement {
    let ranks: Vec<_> = surveys
        .iter()
        .map(|one| one.source.rank.unwrap_or(usize::MAX))
        .collect();
    let mut forks = Vec::from_iter(forks);
    forks.sort_by_key(|((one, other), fork)| (ranks[*one].min(ranks[*other]), fork.sequence));
    let (mut agreement, mut ends) = (Agreement::default(), vec![u64::MAX; surveys.len()]);
    for ((one, other), fork) in forks {
        if fork.sequence > ends[one].min(ends[other]) {
            continue;
        }
        if ranks[one] == ranks[other] {
            agreement.fork = Some(fork);
            break;
        }
        let loser = if ranks[one] < ranks[other] {
            other
        } else {
            one
        };
        agreement.losers.insert(loser);
        ends[loser] = fork.last_common_sequence;
        surveys[loser].cut_after(fork.last_common_sequence);
        let path = surveys[loser].source.path.display();
        agreement.notes.push(format!(
            "{fork}; the rest of {path} is left out, as --prefer asks"
        ));
    }
    agreement
}

impl Comparison<'_> {
    fn add(&mut self, messages: &[(usize, Message<'_>)]) {
        let mut has_damaged_length = false;
        for (position, (one, own)) in messages.iter().enumerate() {
            for (other, message) in &messages[position + 1..] {
                let is_same = is_same(own, message);
                if is_same || has_same_bytes(own, message) {
                    has_damaged_length |= !is_same;
                    self.last_common.insert((*one, *other), own.sequence);
                } else {
                    self.add_fork(
                        [(*one, own.time_ns), (*other, message.time_ns)],
                        own.sequence,
                    );
                }
            }
        }
        // Without a common sequence, a message from before its predecessor shows another history.
        let is_continued =
            |(one, _): &(usize, Message<'_>)| self.previous.iter().any(|(other, _)| one == other);
        if let (Some(&(one, earlier)), Some((other, message))) =
            (self.previous.first(), messages.first())
            && !messages.iter().any(is_continued)
            && !Stamp::of(message).can_follow(earlier)
        {
            self.add_fork(
                [(one, earlier.time_ns), (*other, message.time_ns)],
                earlier.sequence,
            );
        }
        self.previous.clear();
        self.previous.extend(
            messages
                .iter()
                .map(|(one, message)| (*one, Stamp::of(message))),
        );
        if has_damaged_length {
            self.vote(messages);
        }
    }

    fn add_fork(&mut self, mut sides: [(usize, i64); 2], sequence: u64) {
        sides.sort_unstable();
        let pair = (sides[0].0, sides[1].0);
        self.forks.entry(pair).or_insert_with(|| Fork {
            sources: sides.map(|(number, _)| self.surveys[number].source.path.clone()),
            last_common_sequence: self.last_common.get(&pair).copied().unwrap_or(0),
            sequence,
            times: sides.map(|(_, time_ns)| time_text(Some(time_ns))),
        });
    }

    /// Decides between copies of a message whose parts have different lengths.
    fn vote(&mut self, messages: &[(usize, Message<'_>)]) {
        let score = |(number, own): &(usize, Message<'_>)| {
            let survey = &self.surveys[*number];
            let is_protected = !survey.source.is_store && !survey.is_damaged();
            let votes = messages
                .iter()
                .filter(|(_, other)| is_same(own, other))
                .count();
            (
                is_protected,
                votes,
                survey.subjects.is_plausible(own.subject) && !own.has_odd_headers(),
            )
        };
        let scores: Vec<_> = messages.iter().map(score).collect();
        let Some((best, (_, winner))) =
            scores.iter().zip(messages).max_by_key(|(score, _)| **score)
        else {
            return;
        };
        for (score, (number, message)) in scores.iter().zip(messages) {
            if has_same_bytes(winner, message) && !is_same(winner, message) {
                self.outvoted[*number].insert(message.sequence);
                self.ambiguous
                    .extend((score == best).then_some(message.sequence));
            }
        }
    }

    /// Adds a fork that the messages alone do not show.
    fn add_relation(&mut self, left: usize, right: usize) {
        let surveys = self.surveys;
        let common = self.last_common.get(&(left, right)).copied();
        let [own, other] = [left, right].map(|index| remains_of(&surveys[index]));
        match relate_remains(&own, &other, common.is_some()) {
            Relation::Continues => {}
            Relation::Parted(Parting::Recreated) => {
                let [old, new] = if own.succeeds(&other) {
                    [right, left]
                } else {
                    [left, right]
                };
                let sides = [
                    (old, surveys[old].last_time_ns.unwrap_or(0)),
                    (new, created_ns(&surveys[new]).unwrap_or(0)),
                ];
                self.add_fork(sides, surveys[old].live().min().unwrap_or(0));
            }
            Relation::Parted(_) => {
                let time =
                    |survey: &Survey| survey.end_time_ns.max(created_ns(survey)).unwrap_or(0);
                self.add_fork(
                    [left, right].map(|index| (index, time(&surveys[index]))),
                    common.unwrap_or(0) + 1,
                );
            }
            Relation::Unknown(_) => {
                let order = if own.is_disk {
                    [left, right]
                } else {
                    [right, left]
                };
                let [disk, backup] = order.map(|index| surveys[index].source.path.display());
                self.doubts.push(format!("{disk} and {backup} have no message or creation time in common; only their names show that they are one stream"));
            }
        }
    }
}

/// Whether two sources have a message or their creation time in common, so that they are copies of one stream.
pub(super) fn share_history([one, other]: &[Survey; 2]) -> Result<bool> {
    let mut is_shared = created_ns(one).is_some_and(|own| Some(own) == created_ns(other));
    if !is_shared {
        let parts = [one, other].map(|own| Part::new(own, &one.present & &other.present));
        merge(&parts, None, &mut |messages| {
            is_shared = matches!(messages, [(_, one), (_, other)] if has_same_bytes(one, other));
            if is_shared {
                Err(VisitStop::EndedEarly)
            } else {
                Ok(())
            }
        })?;
    }
    Ok(is_shared)
}

fn remains_of(survey: &Survey) -> Remains {
    let config = survey
        .meta
        .as_ref()
        .map(|meta| &meta.config)
        .or(survey.source.backup.config());
    let live = survey.live();
    let is_whole = survey.is_exact && !survey.is_damaged() && survey.source.earlier.is_none();
    let sighting = Sighting {
        created_ns: created_ns(survey),
        rules: config.map(RemovalRules::of).unwrap_or_default(),
        counts: Counts {
            messages: survey.present.len(),
            first_sequence: live.min().unwrap_or(u64::MAX),
            last_sequence: survey.last,
            ..Counts::default()
        },
        end: End {
            sequence: survey.last,
            time_ns: survey.end_time_ns.filter(|time_ns| *time_ns > 0),
            is_exact: false,
        },
        marks: survey
            .ends
            .into_iter()
            .flatten()
            .map(|(sequence, time_ns)| Mark::new(sequence, time_ns))
            .collect(),
        live: is_whole.then_some(live),
        may_have_ttls: survey.has_ttls || config.is_none(),
        ..Sighting::default()
    };
    Remains {
        sighting,
        newest_time_ns: survey.last_time_ns,
        is_exact: survey.is_exact,
        is_disk: survey.source.is_store,
    }
}

fn created_ns(survey: &Survey) -> Option<i64> {
    survey.created().and_then(parse_time_ns)
}

fn is_same(one: &Message<'_>, other: &Message<'_>) -> bool {
    one == other
        || (one.subject == other.subject
            && one.payload == other.payload
            && has_same_bytes(one, other))
}

/// Whether two messages have the same hash in a block.
fn has_same_bytes(one: &Message<'_>, other: &Message<'_>) -> bool {
    let bytes = |message: &Message<'_>| {
        let [before, after] = message.portable_headers();
        [message.subject, before, after, message.payload].concat()
    };
    one.time_ns == other.time_ns && bytes(one) == bytes(other)
}
