//! Salvages the stores and backups of real servers after random damage. The oracle knows what the client published, and which
//! bytes were damaged.
//!
//! `SALVAGE_CASES` sets the cases for each kind of source, and `SALVAGE_SEED` the first seed.

#![expect(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod damage;
mod fixture;
mod layout;
mod servers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use lifeboat_archive::internal::offline::{
    BackupFiles, MessageFilter, SalvageOptions, SalvagedStream, read_messages, salvage,
};
use lifeboat_model::internal::StoredMessage;

use damage::Damage;
use fixture::{Fixture, Kind, Shape};
use layout::Layout;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

/// Salvages the only stream of some sources. Returns the report, and the messages of the new backup.
fn save(
    fixture: &Fixture,
    mut options: SalvageOptions,
    target: &Path,
) -> (SalvagedStream, BTreeMap<u64, StoredMessage>) {
    (options.target, options.keys) = (Some(target.to_owned()), fixture.keys.clone());
    // If damage has destroyed all that shows the account of a backup, a note advises this.
    let first = salvage(&options, None).unwrap();
    let mut report = first.streams;
    if first
        .findings
        .iter()
        .any(|finding| finding.text.contains("--account"))
    {
        let _unless_unwritten = std::fs::remove_dir_all(target);
        options.account = Some(fixture.cluster.credentials().account.clone());
        report = salvage(&options, None).unwrap().streams;
    }
    if report[0]
        .error
        .as_ref()
        .is_some_and(|error| error.contains("--config") || error.contains("no archive"))
    {
        options.configs.push(fixture.config.clone());
        report = salvage(&options, None).unwrap().streams;
    }
    assert!(
        report.len() == 1 && report[0].error.is_none(),
        "{report:#?}"
    );
    let (report, mut messages) = (report.remove(0), BTreeMap::new());
    let backup = BackupFiles::open(report.directory.as_ref().unwrap()).unwrap();
    let read = read_messages(&backup, &MessageFilter::default(), None, &mut |message| {
        messages.insert(message.sequence, message.to_stored());
        Ok(())
    });
    assert_eq!(read.unwrap().missing.len(), report.missing().len());
    (report, messages)
}

/// Damages copies of these sources, and checks their salvage. Returns the number of lost messages.
fn check_case(fixture: &Fixture, layouts: &[&Layout], seed: u64) -> usize {
    let mut random = fastrand::Rng::with_seed(seed);
    let directory = tempfile::tempdir().unwrap();
    let (mut intact, mut paths, mut damages) = (BTreeSet::new(), Vec::new(), Vec::new());
    for (number, layout) in layouts.iter().enumerate() {
        let copy = layout.copy_to(&directory.path().join(number.to_string()));
        let own: Vec<_> = (0..random.usize(1..=3))
            .map(|_| Damage::draw(layout, &mut random))
            .collect();
        own.iter()
            .for_each(|damage| damage.apply(&copy, &mut random));
        intact.extend(layout.intact_messages(&own));
        paths.push(copy);
        damages.push(own);
    }
    let (report, saved) = save(
        fixture,
        SalvageOptions::new(paths),
        &directory.path().join("out"),
    );
    let case = format!("seed {seed}, {damages:?}: {report:#?}");
    for (sequence, message) in &saved {
        assert!(
            fixture.published.get(sequence) == Some(message),
            "{message:?} is not original; {case}"
        );
    }
    let is_reported = |sequence: u64| {
        (report.lost.iter()).any(|range| {
            (range.first_sequence..=range.last_sequence.unwrap_or(u64::MAX)).contains(&sequence)
        })
    };
    // Without any index, whole records at the end of the last block can vanish without a trace.
    let is_traceless = report
        .notes()
        .iter()
        .any(|note| note.text.contains("no disk has a current index"))
        && damages.iter().flatten().any(Damage::removes_bytes);
    let expected = fixture
        .published
        .keys()
        .filter(|sequence| !fixture.deleted.contains(sequence));
    let lost: Vec<_> = expected
        .filter(|sequence| !saved.contains_key(sequence))
        .collect();
    for sequence in &lost {
        assert!(!intact.contains(sequence), "{sequence} is intact; {case}");
        assert!(
            is_reported(**sequence) || (is_traceless && **sequence > report.last_sequence),
            "{sequence} is not reported; {case}"
        );
    }
    assert!(
        !saved.keys().any(|sequence| is_reported(*sequence)),
        "{case}"
    );
    let revived = saved
        .keys()
        .filter(|sequence| fixture.deleted.contains(sequence))
        .count();
    assert!(
        revived as u64 <= report.possibly_revived || is_traceless || fixture.has_untraced_deletions,
        "{revived} revived; {case}"
    );
    lost.len()
}

async fn check_version(version: &str, kinds: &[Kind], shape: Shape) {
    let (first, cases) = (
        setting("SALVAGE_SEED", 1),
        setting("SALVAGE_CASES", shape.cases()),
    );
    for kind in kinds {
        let fixture = Fixture::create(version, *kind, shape).await;
        let (store, backup) = (Layout::of_store(&fixture), Layout::of_backup(&fixture));
        for sources in [&[&store][..], &[&backup], &[&store, &backup]] {
            let directory = tempfile::tempdir().unwrap();
            let options = SalvageOptions::new(sources.iter().map(|layout| &layout.root));
            let (report, saved) = save(&fixture, options, &directory.path().join("out"));
            assert_eq!(
                saved.len(),
                fixture.published.len() - fixture.deleted.len(),
                "{report:#?}"
            );
            assert!(
                report.missing().is_empty()
                    && report.possibly_revived == 0
                    && report.consumers == 1,
                "{report:#?}"
            );
        }
        for sources in [
            &[&store][..],
            &[&backup],
            &[&store, &backup],
            &[&store, &store, &store],
        ] {
            let lost: usize = (first..first + cases)
                .map(|seed| check_case(&fixture, sources, seed))
                .sum();
            assert!(lost > 0 || sources.len() > 1, "the damage has no effect");
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn small_streams_of_2_10() {
    check_version("2.10.26", &[Kind::Plain, Kind::Aes], Shape::Small).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn small_streams_of_2_12() {
    check_version("2.12.8", &[Kind::Compressed, Kind::ChaCha], Shape::Small).await;
}

#[tokio::test]
async fn small_streams_of_2_15() {
    check_version("2.15.1", &[Kind::Plain, Kind::CompressedAes], Shape::Small).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn streams_of_several_frames() {
    check_version("2.14.6", &[Kind::Plain], Shape::Large).await;
}

mod long {
    use super::*;

    #[tokio::test]
    #[ignore = "slow"]
    async fn nightly_all_kinds_on_all_versions() {
        for version in ["2.10.26", "2.11.11", "2.12.8", "2.14.6", "2.15.1"] {
            check_version(
                version,
                &[
                    Kind::Plain,
                    Kind::Compressed,
                    Kind::ChaCha,
                    Kind::Aes,
                    Kind::CompressedAes,
                ],
                Shape::Small,
            )
            .await;
            check_version(version, &[Kind::Plain], Shape::Large).await;
        }
    }
}
