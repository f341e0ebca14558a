//! Words accidents, in the order of time.

use std::collections::BTreeSet;
use std::fmt;
use std::mem::discriminant;

use super::damage::Damage;
use super::{Accident, Cause, Figure, Period};
use crate::text::{count, count_or_more, list_first, list_names};
use crate::time_text;

/// With more accidents than this, similar ones share a line.
const MAX_SINGLE_LINES: usize = 4;
/// The most streams that such a line names.
const MAX_NAMES: usize = 12;
const SECOND_NS: i64 = 1_000_000_000;
const HOUR_NS: i64 = 3600 * SECOND_NS;

/// Formats a time so that `--at` accepts it, and selects a point from before.
pub(super) fn clock_text(time_ns: i64) -> String {
    time_text(Some(time_ns - time_ns.rem_euclid(SECOND_NS)))
}

/// What has happened since the last backup comes last. The order in which one backup has read its streams means nothing.
fn rank_of(period: Period) -> (bool, i64) {
    match period {
        Period::After(time_ns) => (true, time_ns / HOUR_NS),
        Period::At(time_ns) | Period::Between(time_ns, _) | Period::Before(time_ns) => {
            (false, time_ns)
        }
    }
}

/// Sorts accidents by time. It drops repeated ones, and those of consumers that were lost together with their stream.
pub fn order(mut accidents: Vec<Accident>) -> Vec<Accident> {
    let ended = accidents
        .iter()
        .filter(|accident| accident.damage.ends_history());
    let ended: BTreeSet<_> = ended.map(|accident| accident.stream.clone()).collect();
    accidents.retain(|accident| {
        accident.damage.lost_consumer().is_none() || !ended.contains(&accident.stream)
    });
    accidents.sort_by_cached_key(|accident| (rank_of(accident.period), accident.to_string()));
    accidents.dedup();
    accidents
}

/// Returns a line for each accident, or for each group of similar ones if they are many.
pub fn tell(accidents: &[Accident]) -> Vec<String> {
    let accidents = order(accidents.to_vec());
    let is_long = accidents.len() > MAX_SINGLE_LINES;
    let mut groups = Vec::<Group>::new();
    for accident in accidents {
        // A consumer that is away misses further messages before each point.
        let continues = |group: &Group| {
            matches!(accident.damage, Damage::Unread { .. })
                && group.total.stream == accident.stream
        };
        match groups
            .iter_mut()
            .find(|group| (is_long || continues(group)) && group.admits(&accident))
        {
            Some(group) => group.add(&accident),
            None => groups.push(Group::of(accident)),
        }
    }
    groups.iter().map(Group::sentences).collect()
}

impl fmt::Display for Accident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Group::of(self.clone()).sentences())
    }
}

/// Accidents of one kind and one cause.
struct Group {
    /// It has the period and the figure of all.
    total: Accident,
    subjects: BTreeSet<String>,
}

/// Returns the stream, or `STREAM/CONSUMER`.
fn subject_of(accident: &Accident) -> String {
    match accident.damage.lost_consumer() {
        Some(consumer) if !is_concealed(&accident.damage) => {
            format!("{}/{consumer}", accident.stream)
        }
        Some(_) | None => accident.stream.clone(),
    }
}

/// An encrypted repository has only a digest of a consumer's name.
fn is_concealed(damage: &Damage) -> bool {
    damage.consumer().is_some_and(|name| name.starts_with('*'))
}

impl Group {
    fn of(accident: Accident) -> Self {
        Self {
            subjects: BTreeSet::from([subject_of(&accident)]),
            total: accident,
        }
    }

    fn admits(&self, accident: &Accident) -> bool {
        let total = &self.total;
        let is_alike = if let Damage::LimitLowered(_)
        | Damage::Unread { .. }
        | Damage::BacklogDropped { .. } = accident.damage
        {
            total.damage == accident.damage
        } else {
            discriminant(&total.damage) == discriminant(&accident.damage)
                && is_concealed(&total.damage) == is_concealed(&accident.damage)
        };
        is_alike && total.cause == accident.cause && total.is_doubtful == accident.is_doubtful
    }

    fn add(&mut self, accident: &Accident) {
        self.subjects.insert(subject_of(accident));
        let total = &mut self.total;
        let start_ns = total.period.start_ns().min(accident.period.start_ns());
        total.period = match total.period.end_ns().zip(accident.period.end_ns()) {
            Some((end_ns, other_ns)) if matches!(total.period, Period::Before(_)) => {
                Period::Before(end_ns.max(other_ns))
            }
            Some((end_ns, other_ns)) => Period::Between(start_ns, end_ns.max(other_ns)),
            None => Period::After(start_ns),
        };
        total.figure = total
            .figure
            .into_iter()
            .chain(accident.figure)
            .reduce(Figure::plus);
    }

    fn sentences(&self) -> String {
        let doubt = if self.total.is_doubtful {
            " Ordinary work can look the same."
        } else {
            ""
        };
        format!(
            "{} {}.{}{doubt}",
            self.subject(),
            self.predicate(),
            self.consequence()
        )
    }

    fn choose<'a>(&self, singular: &'a str, plural: &'a str) -> &'a str {
        if self.subjects.len() == 1 {
            singular
        } else {
            plural
        }
    }

    fn subject(&self) -> String {
        let names = list_first(MAX_NAMES, &self.subjects);
        match self.total.damage.lost_consumer() {
            Some(_) if is_concealed(&self.total.damage) => {
                format!("{} of {names}", self.choose("A consumer", "Consumers"))
            }
            Some(_) => format!("The {} {names}", self.choose("consumer", "consumers")),
            None => names,
        }
    }

    fn predicate(&self) -> String {
        let (was, its) = (self.choose("was", "were"), self.choose("its", "their"));
        let (when, amount) = (self.circumstances(), self.amount());
        match &self.total.damage {
            Damage::Deleted | Damage::ConsumerDeleted { .. } => format!("{was} deleted {when}"),
            Damage::Gone if matches!(self.total.cause, Some(Cause::LostServers(_))) => {
                format!("{was} lost {when}")
            }
            Damage::Gone => format!("{was} deleted or lost {when}"),
            Damage::Recreated => format!("{was} deleted or lost, and created again {when}"),
            Damage::Wiped => format!("{was} wiped {when}"),
            Damage::RolledBack => format!("{was} rolled back {when}"),
            Damage::Replaced => format!("{was} wiped, rolled back or created again {when}"),
            Damage::Purged => format!("{was} purged {when}"),
            Damage::MessagesDeleted => format!("had {amount} deleted {when}"),
            Damage::MessagesGone => format!("lost {amount} {when}, as if purged"),
            Damage::Corrupted => format!("lost {amount} in damaged files {when}"),
            Damage::LimitLowered(limit) => format!("had {its} {limit} {when}"),
            Damage::Unread { .. } if is_concealed(&self.total.damage) => {
                format!("lost {amount} {when}, before a consumer had received them")
            }
            Damage::Unread { consumer } => {
                format!("lost {amount} {when}, before {its} consumer {consumer} had received them")
            }
            Damage::BacklogDropped { consumer } => {
                format!("lost {amount} when {its} consumer {consumer} was deleted {when}")
            }
            Damage::ConsumerRecreated { .. } => format!("{was} deleted {when}, and created again"),
            Damage::ConsumerSetBack { .. } => format!("{was} set back {when}"),
        }
    }

    /// Says when it has happened, and through whom.
    fn circumstances(&self) -> String {
        let period = self.total.period;
        let start = clock_text(period.start_ns());
        let time = match period.end_ns().map(clock_text) {
            _ if matches!(period, Period::Before(_)) => format!("before {start}"),
            Some(end) if end == start => format!("at {start}"),
            Some(end) => format!("between {start} and {end}"),
            None => format!("after {start}"),
        };
        match &self.total.cause {
            Some(Cause::Client(client)) => format!("{time} by {client}"),
            Some(Cause::Restart(nodes)) => {
                format!("{time}, and {} restarted in that time", list_names(nodes))
            }
            Some(Cause::LostServers(nodes)) => format!("with {} {time}", list_names(nodes)),
            None => time,
        }
    }

    fn amount(&self) -> String {
        match self.total.figure {
            Some(Figure::Exactly(messages)) => count(messages, "message"),
            Some(Figure::AtLeast(messages)) => count_or_more(messages, "message", false),
            Some(Figure::Saved(_)) | None => String::from("messages"),
        }
    }

    fn consequence(&self) -> String {
        match (&self.total.damage, self.total.figure) {
            (_, Some(Figure::Saved(messages))) => format!(
                " {} {}.",
                self.choose(
                    "The last backup before that has",
                    "The last backups before that have"
                ),
                count(messages, "message")
            ),
            (Damage::Purged | Damage::LimitLowered(_), Some(_)) => {
                format!(" That removed {}.", self.amount())
            }
            (Damage::ConsumerRecreated { .. } | Damage::ConsumerSetBack { .. }, _) => {
                String::from(" That repeats or skips work.")
            }
            _ => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gone(stream: &str, hour: i64) -> Accident {
        Accident {
            figure: Some(Figure::Saved(10)),
            ..Accident::new(stream, Damage::Gone, Period::After(hour * HOUR_NS))
        }
    }

    #[test]
    fn few_accidents_get_a_line_each_in_the_order_of_time() {
        let consumer = String::from("ship");
        let with_stream =
            Accident::new("B", Damage::ConsumerDeleted { consumer }, Period::After(0));
        let lines = tell(&[gone("A", 2), gone("B", 1), with_stream]);
        let subjects: Vec<_> = lines.iter().map(|line| &line[..1]).collect();
        assert_eq!(subjects, ["B", "A"]);
    }

    #[test]
    fn many_similar_accidents_share_a_line() {
        let accidents = ["A", "B", "C", "D", "E"].map(|stream| gone(stream, 1));
        assert_eq!(
            tell(&accidents),
            [
                "A, B, C, D, E were deleted or lost after 1970-01-01T01:00:00Z. The last backups before that have 50 messages."
            ]
        );
    }
}
