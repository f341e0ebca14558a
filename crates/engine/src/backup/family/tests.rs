//! Plays accidents on a model of an upstream and its copy, repairs both, and lets the copy continue as a server would.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::entries::{CopiedEntry, CopyKind, Entry, UpstreamEntries};
use super::realignment::{CopyContent, Realignment};
use super::tail::{BackupEnd, Tail};
use lifeboat_archive::internal::Sequences;

/// More than the skew of clocks lies between two messages.
const TICK_NS: i64 = 10_000_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    Mirror,
    /// A source up to nats-server 2.14, which keeps its position whatever happens to its upstream.
    Source,
    /// A later one, which begins anew if its upstream was created again.
    RestartingSource,
}

#[derive(Debug, Clone, Copy)]
enum Accident {
    Purge,
    Recreation,
    /// The upstream loses this many of its last sequences, and uses them again.
    Rollback(u64),
}

#[derive(Debug, Clone)]
struct Story {
    reader: Reader,
    saved: u64,
    copied_after_backup: u64,
    /// The copy has not received these when the accident happens.
    uncopied: u64,
    accident: Accident,
    published_afterwards: u64,
}

/// A message is its number, which also gives its time.
#[derive(Debug, Clone, Default)]
struct Upstream {
    messages: BTreeMap<u64, u64>,
    last_sequence: u64,
}

#[derive(Debug, Clone, Copy)]
struct Copied {
    sequence: u64,
    origin: u64,
    number: u64,
}

#[derive(Debug, Clone)]
struct Copy {
    reader: Reader,
    messages: Vec<Copied>,
    position: u64,
}

impl Upstream {
    fn append(&mut self, number: u64) {
        self.last_sequence += 1;
        self.messages.insert(self.last_sequence, number);
    }

    fn entries(&self) -> UpstreamEntries {
        let entries = self.messages.iter().map(|(&sequence, &number)| Entry {
            sequence,
            time_ns: time_of(number),
            digest: number,
        });
        UpstreamEntries {
            entries: entries.collect(),
            last_sequence: self.last_sequence,
        }
    }

    fn numbers(&self) -> Vec<u64> {
        self.messages.values().copied().collect()
    }
}

impl Copy {
    fn follow(&mut self, upstream: &Upstream) {
        for (&origin, &number) in upstream.messages.range(self.position + 1..) {
            let next = self.messages.last().map_or(1, |last| last.sequence + 1);
            let sequence = if self.reader == Reader::Mirror {
                origin
            } else {
                next
            };
            self.messages.push(Copied {
                sequence,
                origin,
                number,
            });
            self.position = origin;
        }
    }

    fn kind(&self) -> CopyKind {
        if self.reader == Reader::Mirror {
            CopyKind::Mirror
        } else {
            CopyKind::Source
        }
    }

    fn entries(&self) -> Vec<CopiedEntry> {
        let delay_ns = i64::from(self.reader != Reader::Mirror);
        let entries = self.messages.iter().map(|message| CopiedEntry {
            sequence: message.sequence,
            origin: message.origin,
            time_ns: time_of(message.number) + delay_ns,
            digest: message.number,
        });
        entries.collect()
    }

    fn numbers(&self) -> Vec<u64> {
        self.messages.iter().map(|message| message.number).collect()
    }

    fn realignment(&self, upstream: &Upstream) -> Realignment {
        let content = CopyContent {
            copied: &self.entries(),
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
    fn apply(&mut self, realignment: &Realignment) {
        let removed = &realignment.duplicates | &realignment.copied_again;
        self.messages
            .retain(|message| !removed.contains(message.sequence));
        for message in &mut self.messages {
            message.origin = *realignment
                .origins
                .get(&message.sequence)
                .unwrap_or(&message.origin);
        }
        self.position = self.messages.last().map_or(0, |last| last.origin);
    }
}

fn time_of(number: u64) -> i64 {
    i64::try_from(number).unwrap() * TICK_NS
}

struct Scene {
    backup: Upstream,
    running: Upstream,
    copy: Copy,
    has_parted: bool,
}

fn play(story: &Story) -> Scene {
    let (mut running, mut numbers) = (Upstream::default(), 1..);
    let mut publish = |upstream: &mut Upstream, count| {
        (0..count).for_each(|_| upstream.append(numbers.next().unwrap()))
    };
    let mut copy = Copy {
        reader: story.reader,
        messages: Vec::new(),
        position: 0,
    };
    publish(&mut running, story.saved);
    let backup = running.clone();
    publish(&mut running, story.copied_after_backup);
    copy.follow(&running);
    publish(&mut running, story.uncopied);

    match story.accident {
        Accident::Purge => running.messages.clear(),
        Accident::Recreation => {
            running = Upstream::default();
            if story.reader == Reader::RestartingSource {
                copy.position = 0;
            }
        }
        Accident::Rollback(sequences) => {
            running.last_sequence = running.last_sequence.saturating_sub(sequences);
            running.messages.split_off(&(running.last_sequence + 1));
        }
    }
    let has_parted = running.last_sequence < backup.last_sequence;
    publish(&mut running, story.published_afterwards);
    copy.follow(&running);
    Scene {
        backup,
        running,
        copy,
        has_parted,
    }
}

/// Joins the backup, the tail and the running stream. Messages keep their sequences where those are free.
fn repair_upstream(scene: &Scene) -> Upstream {
    let end = BackupEnd {
        sequence: scene.backup.last_sequence,
        time_ns: scene
            .backup
            .messages
            .values()
            .next_back()
            .copied()
            .map(time_of),
        has_parted: scene.has_parted,
    };
    let tail = Tail::find(
        &scene.copy.entries(),
        scene.copy.kind(),
        end,
        &scene.running.entries(),
    );
    let mut repaired = scene.backup.clone();
    for taken in &tail.messages {
        let copied = scene
            .copy
            .messages
            .iter()
            .find(|message| message.sequence == taken.sequence);
        repaired
            .messages
            .insert(taken.origin, copied.unwrap().number);
    }
    for (&sequence, &number) in &scene.running.messages {
        let end = repaired.messages.keys().next_back().copied().unwrap_or(0);
        if !repaired.numbers().contains(&number) {
            let keeps_sequence = tail.fork.is_none_or(|fork| sequence < fork);
            repaired.messages.insert(
                if keeps_sequence {
                    sequence
                } else {
                    sequence.max(end + 1)
                },
                number,
            );
        }
    }
    let end = repaired.messages.keys().next_back().copied().unwrap_or(0);
    repaired.last_sequence = end.max(scene.running.last_sequence);
    repaired
}

fn stories() -> impl Strategy<Value = Story> {
    let readers = prop_oneof![
        Just(Reader::Mirror),
        Just(Reader::Source),
        Just(Reader::RestartingSource)
    ];
    let accidents = prop_oneof![
        Just(Accident::Purge),
        Just(Accident::Recreation),
        (1..12_u64).prop_map(Accident::Rollback)
    ];
    (readers, 0..8_u64, 0..6_u64, 0..3_u64, accidents, 0..20_u64).prop_map(
        |(reader, saved, copied_after_backup, uncopied, accident, published_afterwards)| Story {
            reader,
            saved,
            copied_after_backup,
            uncopied,
            accident,
            published_afterwards,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn upstream_gets_each_message_that_any_source_has_once_and_in_order(story in stories()) {
        let scene = play(&story);
        let known = [scene.backup.numbers(), scene.running.numbers(), scene.copy.numbers()].concat();
        let expected = Vec::from_iter(BTreeSet::from_iter(known));
        prop_assert_eq!(repair_upstream(&scene).numbers(), expected);
    }

    #[test]
    fn copy_ends_with_each_message_of_its_upstream_once_and_keeps_following(story in stories()) {
        let scene = play(&story);
        let (mut upstream, mut copy) = (repair_upstream(&scene), scene.copy);
        let realignment = copy.realignment(&upstream);
        prop_assert!(realignment.foreign.is_empty());
        copy.apply(&realignment);
        prop_assert_eq!(copy.position, realignment.position);

        upstream.append(1000);
        copy.follow(&upstream);
        prop_assert_eq!(copy.numbers(), upstream.numbers());
        prop_assert!(!copy.realignment(&upstream).changes_messages());
    }
}

fn upstream_of(numbers: impl IntoIterator<Item = u64>) -> Upstream {
    let mut upstream = Upstream::default();
    numbers
        .into_iter()
        .for_each(|number| upstream.append(number));
    upstream
}

fn copy_of(reader: Reader, upstream: &Upstream) -> Copy {
    let mut copy = Copy {
        reader,
        messages: Vec::new(),
        position: 0,
    };
    copy.follow(upstream);
    copy
}

#[test]
fn source_that_has_begun_anew_loses_only_its_second_copies() {
    let upstream = upstream_of(1..=3);
    let mut copy = copy_of(Reader::RestartingSource, &upstream);
    copy.position = 0;
    copy.follow(&upstream);
    assert_eq!(
        copy.realignment(&upstream).duplicates,
        Sequences::from([4, 5, 6])
    );
}

#[test]
fn source_is_not_refilled_with_what_it_has_removed_itself() {
    let upstream = upstream_of(1..=5);
    let mut copy = copy_of(Reader::Source, &upstream);
    copy.messages
        .retain(|message| [3, 5].contains(&message.sequence));
    let realignment = copy.realignment(&upstream);
    assert!(!realignment.changes_messages());
    assert_eq!(realignment.position, 5);
}

#[test]
fn messages_beyond_the_upstream_are_foreign() {
    for reader in [Reader::Mirror, Reader::Source] {
        let realignment = copy_of(reader, &upstream_of(1..=5)).realignment(&upstream_of(1..=3));
        assert_eq!(
            (realignment.foreign, realignment.position),
            (Sequences::from([4, 5]), 3)
        );
    }
}

#[test]
fn equal_payloads_of_a_new_history_get_the_later_sequences() {
    let entry = |sequence| Entry {
        sequence,
        time_ns: time_of(sequence),
        digest: 7,
    };
    let upstream = UpstreamEntries {
        entries: (1..=5).map(entry).collect(),
        last_sequence: 5,
    };
    let copied = [1, 2, 3, 1, 2]
        .into_iter()
        .zip(1..)
        .map(|(origin, sequence)| CopiedEntry {
            sequence,
            origin,
            time_ns: time_of(sequence),
            digest: 7,
        });
    let content = CopyContent {
        copied: &copied.collect::<Vec<_>>(),
        unremoved: &(1..=5).collect(),
        last_sequence: 5,
        keeps_everything: true,
    };
    let expected = Realignment {
        origins: BTreeMap::from([(4, 4), (5, 5)]),
        position: 5,
        ..Realignment::default()
    };
    assert_eq!(Realignment::of_source(content, &upstream), expected);
}
