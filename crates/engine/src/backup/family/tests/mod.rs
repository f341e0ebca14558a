//! Plays accidents on the upstreams of a copy, repairs all of them, and lets the copy continue.

mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeFrom;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::entries::{CopiedEntry, Entry, UpstreamEntries};
use super::realignment::{CopyContent, Realignment};
use super::tail::{BackupEnd, Tail};
use lifeboat_model::internal::Sequences;
use model::{Copy, Reader, Upstream, time_of};

#[derive(Debug, Clone, Copy)]
enum Accident {
    Purge,
    Recreation,
    /// The upstream loses this many of its last sequences, and uses them again.
    Rollback(u64),
}

/// What happens to one upstream.
#[derive(Debug, Clone)]
struct Story {
    saved: u64,
    copied_after_backup: u64,
    /// The copy has not received these when the accident happens.
    uncopied: u64,
    accident: Option<Accident>,
    published_afterwards: u64,
}

/// An upstream after its story.
struct Scene {
    backup: Upstream,
    running: Upstream,
    has_parted: bool,
}

fn publish(upstream: &mut Upstream, numbers: &mut RangeFrom<u64>, count: u64) {
    numbers
        .take(usize::try_from(count).unwrap())
        .for_each(|number| upstream.append(number));
}

/// The upstreams take turns, so that their messages alternate in the copy.
fn play(reader: Reader, stories: &[Story]) -> (Vec<Scene>, Copy) {
    let (mut copy, mut numbers, mut scenes) = (Copy::new(reader), 1.., Vec::new());
    for (link, story) in stories.iter().enumerate() {
        let mut running = Upstream {
            link,
            ..Upstream::default()
        };
        publish(&mut running, &mut numbers, story.saved);
        copy.follow(&running);
        scenes.push(Scene {
            backup: running.clone(),
            running,
            has_parted: false,
        });
    }
    for (Scene { running, .. }, story) in scenes.iter_mut().zip(stories) {
        publish(running, &mut numbers, story.copied_after_backup);
        copy.follow(running);
        publish(running, &mut numbers, story.uncopied);
    }
    for (scene, story) in scenes.iter_mut().zip(stories) {
        let running = &mut scene.running;
        match story.accident {
            None => {}
            Some(Accident::Purge) => running.messages.clear(),
            Some(Accident::Recreation) => {
                *running = Upstream {
                    link: running.link,
                    ..Upstream::default()
                };
                if reader == Reader::RestartingSource {
                    copy.positions.remove(&running.link);
                }
            }
            Some(Accident::Rollback(sequences)) => {
                running.last_sequence = running.last_sequence.saturating_sub(sequences);
                running.messages.split_off(&(running.last_sequence + 1));
            }
        }
        scene.has_parted = running.last_sequence < scene.backup.last_sequence;
        publish(running, &mut numbers, story.published_afterwards);
        copy.follow(running);
    }
    (scenes, copy)
}

/// Joins the backup, the tail and the running stream. Messages keep their sequences where those are free.
fn repair_upstream(scene: &Scene, copy: &Copy) -> Upstream {
    let end = BackupEnd {
        sequence: scene.backup.last_sequence,
        time_ns: scene
            .backup
            .messages
            .values()
            .next_back()
            .copied()
            .map(time_of),
        until_ns: i64::MAX,
        has_parted: scene.has_parted,
    };
    let tail = Tail::find(
        &copy.entries(&scene.running),
        copy.kind(),
        end,
        &scene.running.entries(),
    );
    let mut repaired = scene.backup.clone();
    for taken in &tail.messages {
        let copied = copy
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
    let accidents = prop_oneof![
        Just(Accident::Purge),
        Just(Accident::Recreation),
        (1..12_u64).prop_map(Accident::Rollback)
    ];
    (
        0..8_u64,
        0..6_u64,
        0..3_u64,
        prop::option::weighted(0.8, accidents),
        0..20_u64,
    )
        .prop_map(
            |(saved, copied_after_backup, uncopied, accident, published_afterwards)| Story {
                saved,
                copied_after_backup,
                uncopied,
                accident,
                published_afterwards,
            },
        )
}

fn families() -> impl Strategy<Value = (Reader, Vec<Story>)> {
    let upstreams = |most| prop::collection::vec(stories(), 1..=most);
    prop_oneof![
        (Just(Reader::Mirror), upstreams(1)),
        (Just(Reader::Source), upstreams(3)),
        (Just(Reader::RestartingSource), upstreams(3)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn upstream_gets_each_message_that_any_source_has_once_and_in_order((reader, stories) in families()) {
        let (scenes, copy) = play(reader, &stories);
        for scene in &scenes {
            let known = [scene.backup.numbers(), scene.running.numbers(), copy.numbers(&scene.running)].concat();
            let expected: Vec<_> = BTreeSet::from_iter(known).into_iter().collect();
            prop_assert_eq!(repair_upstream(scene, &copy).numbers(), expected);
        }
    }

    #[test]
    fn copy_ends_with_each_message_of_its_upstreams_once_and_keeps_following((reader, stories) in families()) {
        let (scenes, mut copy) = play(reader, &stories);
        let mut upstreams: Vec<_> = scenes.iter().map(|scene| repair_upstream(scene, &copy)).collect();
        let realignments: Vec<_> = upstreams.iter().map(|upstream| copy.realignment(upstream)).collect();
        for (upstream, realignment) in upstreams.iter().zip(&realignments) {
            prop_assert!(realignment.foreign.is_empty());
            copy.apply(upstream, realignment);
            prop_assert_eq!(copy.positions[&upstream.link], realignment.position);
        }

        for upstream in &mut upstreams {
            upstream.append(1000);
            copy.follow(upstream);
            prop_assert_eq!(copy.numbers(upstream), upstream.numbers());
            prop_assert!(copy.realignment(upstream).changed_messages().is_empty());
        }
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
    let mut copy = Copy::new(reader);
    copy.follow(upstream);
    copy
}

#[test]
fn source_that_has_begun_anew_loses_only_its_second_copies() {
    let upstream = upstream_of(1..=3);
    let mut copy = copy_of(Reader::RestartingSource, &upstream);
    copy.positions.clear();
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
    assert!(realignment.changed_messages().is_empty());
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
        ..UpstreamEntries::default()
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
