//! Says what a merge has done, and what it could not bring back.

use std::collections::BTreeMap;
use std::fmt;

use super::consumers::{MergedConsumers, Misfit};
use super::selection::{LeftOut, Obstacle};
use crate::backup::undo::{CounterRepairs, first_of};
use lifeboat_model::internal::effects::Meaning;
use lifeboat_model::internal::{Sequences, count};

#[derive(Debug, Default)]
pub struct MergeReport {
    /// The messages that both the backup and the replaced stream have.
    pub common: Sequences,
    pub meaning: Option<Meaning>,
    /// The messages that only the backup had.
    pub returned: u64,
    pub left_out: LeftOut,
    /// The messages that only the replaced stream had.
    pub newer: u64,
    pub(super) renumbered_from: Option<u64>,
    /// Live messages that the stream had removed before the backup, and removes again.
    pub outdated: u64,
    pub copied_again: u64,
    /// Live messages of a copy that it can neither keep nor copy again.
    pub(super) lost_copies: u64,
    /// The keys or objects that stay deleted.
    pub deleted: u64,
    pub(super) counters: CounterRepairs,
    pub consumers: ConsumerReport,
}

/// The maps have the names of consumers.
#[derive(Debug, Default)]
pub struct ConsumerReport {
    returned: Vec<String>,
    /// They have returned too, but servers manage them.
    serving_copies: Vec<String>,
    left_out: BTreeMap<String, Misfit>,
    skipped: BTreeMap<String, Sequences>,
    possible_repeats: BTreeMap<String, u64>,
    /// With the number of saved messages that each receives.
    without_count: BTreeMap<String, u64>,
    /// Jobs that a queue does not get back, because no consumer would receive them.
    unclaimed_jobs: u64,
}

impl MergeReport {
    pub(super) fn add_consumers(&mut self, consumers: &MergedConsumers, lacking: &Sequences) {
        let lasting = consumers
            .live
            .iter()
            .filter(|progress| !progress.is_short_lived());
        for progress in lasting.clone() {
            self.add_repeats(progress.name(), progress.possible_repeats);
        }
        let report = &mut self.consumers;
        for consumer in &consumers.returning {
            let names = if consumer.is_sourcing() {
                &mut report.serving_copies
            } else {
                &mut report.returned
            };
            names.push(consumer.name.clone());
        }
        report.left_out.clone_from(&consumers.left_out);

        let mut dropped = (lacking & &consumers.retained_before) - &consumers.retained;
        for progress in &consumers.live {
            dropped -= &progress.finished_again;
        }
        for progress in lasting {
            let name = || progress.name().to_owned();
            let skipped = &progress.skipped - &dropped;
            if !skipped.is_empty() {
                report.skipped.insert(name(), skipped);
            }
            if progress.lacks_count {
                let awaited = progress.unfinished().intersection_len(lacking);
                report.without_count.insert(name(), awaited);
            }
        }
        report.unclaimed_jobs = dropped.len();
    }

    pub(super) fn add_repeats(&mut self, consumer: &str, messages: u64) {
        if messages > 0 {
            *self
                .consumers
                .possible_repeats
                .entry(consumer.to_owned())
                .or_default() += messages;
        }
    }

    /// Whether a consumer comes from the backup, and not from the replaced stream.
    pub(crate) fn has_returned(&self, consumer: &str) -> bool {
        let mut names = self
            .consumers
            .returned
            .iter()
            .chain(&self.consumers.serving_copies);
        names.any(|name| name == consumer)
    }

    pub fn returned_messages(&self) -> u64 {
        self.returned
    }

    /// Whether the limits of the stream have removed messages of the backup.
    pub fn has_evicted(&self) -> bool {
        self.left_out.evicted + self.left_out.expired > 0
    }

    pub fn returned_consumers(&self) -> &[String] {
        &self.consumers.returned
    }

    /// Returns the number of messages that a source has, and that the merged stream lacks without a limit of the backup as the reason.
    pub fn missing_messages(&self) -> u64 {
        self.left_out.missing + self.lost_copies + self.consumers.unclaimed_jobs
    }

    /// Returns how many finished messages each consumer can receive again.
    pub fn possible_repeats(&self) -> BTreeMap<String, u64> {
        let uncounted = self.consumers.without_count.iter();
        let mut repeats = self.consumers.possible_repeats.clone();
        repeats.extend(uncounted.map(|(name, messages)| (name.clone(), *messages)));
        repeats
    }

    pub fn notes(&self) -> Vec<String> {
        let numbers = if self.meaning == Some(Meaning::Keys) {
            "revisions"
        } else {
            "sequences"
        };
        let renumbering =
            (self.renumbered_from).map(|first| format!(", with new {numbers} from {first} on"));
        let summary = format!(
            "the stream gets {} of the backup back, and keeps {}{}",
            count(self.returned, "message"),
            count(self.newer, "newer message"),
            renumbering.unwrap_or_default()
        );
        let others = [
            about(self.outdated, |messages| {
                format!(
                    "the stream had overwritten, evicted or finished {messages} of the replaced stream before the backup; only its saved copy has them"
                )
            }),
            about(self.copied_again, |messages| {
                format!(
                    "it copies {messages} from its upstreams again, and its consumers receive them again"
                )
            }),
            about(self.left_out.evicted, |messages| {
                format!("its limits evict the oldest {messages} of the backup for the newer ones")
            }),
            about(self.left_out.expired, |messages| {
                format!(
                    "the age limit has passed for {messages} of the backup; --set max_age=0 lifts that of the stream"
                )
            }),
            self.describe_deleted(),
            self.counters.describe_carries(),
        ];
        let others = others.into_iter().chain(self.consumers.notes()).flatten();
        [summary].into_iter().chain(others).collect()
    }

    /// Returns what the stream lacks afterwards.
    pub fn missing(&self) -> Vec<String> {
        let own = [
            about(self.left_out.missing, |messages| {
                format!(
                    "its current limits leave no room for {messages} of the backup; repeat the restore with --set for the limit that is too low, or read them with `lifeboat cat`"
                )
            }),
            about(self.lost_copies, |messages| {
                format!(
                    "only the saved copy of the replaced stream has {messages} that its upstream lacks; with those, it would skip or contradict messages of that upstream"
                )
            }),
            self.counters.describe_unknown(),
        ];
        own.into_iter()
            .chain(self.consumers.missing(self.way_back()))
            .flatten()
            .collect()
    }

    /// Says how a consumer gets the restored messages that it has passed.
    fn way_back(&self) -> &'static str {
        if self.meaning == Some(Meaning::Jobs) {
            "to receive them, let a consumer finish its jobs, delete it, and run `lifeboat restore consumer`"
        } else {
            "`lifeboat restore consumer` with --if-exists replace moves a consumer back"
        }
    }

    fn describe_deleted(&self) -> Option<String> {
        let noun = if self.meaning == Some(Meaning::Objects) {
            "object"
        } else {
            "key"
        };
        (self.deleted > 0).then(|| {
            format!(
                "clients have deleted {} since the backup, and deletions stay; `lifeboat restore {noun}s` undoes them",
                count(self.deleted, noun)
            )
        })
    }
}

impl ConsumerReport {
    fn notes(&self) -> [Option<String>; 4] {
        let repeats = self.possible_repeats.iter();
        let repeats =
            repeats.map(|(name, repeats)| format!("{name} up to {}", count(*repeats, "message")));
        [
            listing(
                "these consumers return at their positions in the backup",
                self.returned.clone(),
            ),
            listing(
                "these consumers do not return, because others receive their jobs now",
                self.left_out_for(|misfit| misfit == Misfit::Succeeded),
            ),
            listing(
                "consumers can receive messages again that they have finished, because the server does not show which",
                repeats.collect(),
            ),
            listing(
                "the stream was created again or restored, so these consumers also receive what was finished between the backup and then",
                self.without_count.keys().cloned().collect(),
            ),
        ]
    }

    fn missing(&self, way_back: &str) -> [Option<String>; 3] {
        [
            about(self.unclaimed_jobs, |messages| {
                format!(
                    "the queue would drop {messages} of the backup, because no consumer can receive them at their old sequences; `lifeboat republish` adds them, once they have a consumer"
                )
            }),
            listing(
                &format!(
                    "consumers do not receive restored messages, because they could repeat finished ones ({way_back})"
                ),
                describe_ranges(&self.skipped),
            ),
            listing(
                "these consumers of the backup do not return, because the current settings of the stream reject them",
                self.left_out_for(|misfit| misfit != Misfit::Succeeded),
            ),
        ]
    }

    fn left_out_for(&self, is_reason: impl Fn(Misfit) -> bool) -> Vec<String> {
        let consumers = self
            .left_out
            .iter()
            .filter(|(_, misfit)| is_reason(**misfit));
        consumers.map(|(name, _)| name.clone()).collect()
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown(unknown) => {
                write!(f, "{unknown}, so old messages could push out current ones")
            }
            Self::NoRoom { messages, limits } => write!(
                f,
                "its limits have no room for {} of the backup beside the newer ones, and a full stream rejects its publishers; raise them above {} with --set",
                count(*messages, "message"),
                limits.join(" and ")
            ),
            Self::EvictsLive(messages) => write!(
                f,
                "its limits would evict {} that it has now; raise them with --set",
                count(*messages, "message")
            ),
            Self::DropsUnclaimed(messages) => write!(
                f,
                "the queue has {} that no consumer waits for, which the server would drop; purge them, or use `lifeboat republish`",
                count(*messages, "message")
            ),
            Self::CopiesOverOwnValues => f.write_str(
                "its sources would copy older values over those that clients have written since the backup; use `lifeboat restore keys`",
            ),
            Self::BeforeFirstSequence => f.write_str(
                "the server would remove the messages before its first_seq; pass --set first_seq=0",
            ),
        }
    }
}

/// Words a number of messages, unless it is 0.
fn about(messages: u64, sentence: impl FnOnce(String) -> String) -> Option<String> {
    (messages > 0).then(|| sentence(count(messages, "message")))
}

fn listing(sentence: &str, items: Vec<String>) -> Option<String> {
    (!items.is_empty()).then(|| format!("{sentence}: {}", first_of(items)))
}

fn describe_ranges(by_consumer: &BTreeMap<String, Sequences>) -> Vec<String> {
    let describe = |(name, messages): (&String, &Sequences)| {
        let first = messages.min().unwrap_or(0);
        format!(
            "{name} {} from sequence {first} on",
            count(messages.len(), "message")
        )
    };
    by_consumer.iter().map(describe).collect()
}
