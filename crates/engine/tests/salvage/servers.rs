//! Compares the messages that a server keeps when it starts on a damaged disk with those that a salvage saves.

use std::fs;

use futures_util::StreamExt as _;
use lifeboat_archive::internal::offline::SalvageOptions;
use lifeboat_client::internal::read_messages;

use crate::damage::{Damage, How};
use crate::fixture::{Fixture, Kind, STREAM, Shape, TIMEOUT};

/// Starts the server on the stream's files, and counts the messages that it returns.
async fn kept_by_server(fixture: &Fixture, store: &std::path::Path) -> usize {
    let node = fixture.cluster.node("n1");
    node.replace_store(&fixture.area(), store).await.unwrap();
    node.start().await.unwrap();
    // A server that rejects a stream never becomes healthy.
    let _ready = fixture.cluster.wait_ready(TIMEOUT / 10).await;
    let connection = fixture.connect().await;
    let messages = read_messages(&connection, STREAM, fixture.published.keys().copied());
    let kept = messages
        .filter(|message| std::future::ready(message.is_ok()))
        .count()
        .await;
    node.stop().await.unwrap();
    kept
}

#[tokio::test]
async fn what_a_server_has_dropped_is_reported_and_taken_from_a_backup() {
    let fixture = Fixture::create("2.15.1", Kind::Plain, Shape::Small).await;
    fs::remove_file(fixture.store().join("msgs/index.db")).unwrap();
    let damage = Damage {
        file: "msgs/2.blk".into(),
        how: How::Flip,
        bytes: 20_000..20_001,
    };
    damage.apply(&fixture.store(), &mut fastrand::Rng::with_seed(1));
    let kept = kept_by_server(&fixture, &fixture.store()).await;
    let path = |name: &str| fixture.directory.path().join(name);
    let node = fixture.cluster.node("n1");
    assert!(
        node.copy_store(&fixture.area(), &path("after"))
            .await
            .unwrap()
    );
    let (report, saved) = crate::save(
        &fixture,
        SalvageOptions::new([path("after")]),
        &path("alone"),
    );
    let ranges = report.lost.iter();
    let lost: u64 = ranges
        .map(|one| one.last_sequence.unwrap() + 1 - one.first_sequence)
        .sum();
    assert!(kept == saved.len() && lost > 10, "{report:#?}");
    assert_eq!(kept as u64 + lost, 296);
    let options = SalvageOptions::new([path("after"), fixture.backup()]);
    assert_eq!(crate::save(&fixture, options, &path("both")).1.len(), 296);
}

#[tokio::test]
#[ignore = "slow: a comparison for docs/evidence/performance.md"]
async fn nightly_salvage_saves_what_a_server_keeps_and_more() {
    let early = 1 << 20;
    let cases = [
        (
            "a flipped bit",
            Kind::Plain,
            "msgs/1.blk",
            How::Flip,
            early..early + 1,
        ),
        (
            "a zeroed page",
            Kind::Plain,
            "msgs/2.blk",
            How::Zero,
            0..4096,
        ),
        (
            "the last block is cut",
            Kind::Plain,
            "msgs/3.blk",
            How::Cut,
            early..usize::MAX,
        ),
        (
            "a flipped bit in a compressed block",
            Kind::Compressed,
            "msgs/2.blk",
            How::Flip,
            early..early + 1,
        ),
        (
            "a flipped bit in meta.inf",
            Kind::Plain,
            "meta.inf",
            How::Flip,
            100..101,
        ),
    ];
    for (what, kind, file, how, bytes) in cases {
        let fixture = Fixture::create("2.15.1", kind, Shape::Blocks).await;
        // As after a crash.
        fs::remove_file(fixture.store().join("msgs/index.db")).unwrap();
        let damage = Damage {
            file: file.into(),
            how,
            bytes,
        };
        damage.apply(&fixture.store(), &mut fastrand::Rng::with_seed(1));
        let target = fixture.directory.path().join("out");
        let (_, saved) = crate::save(&fixture, SalvageOptions::new([fixture.store()]), &target);
        let kept = kept_by_server(&fixture, &fixture.store()).await;
        println!("| {what} | {kept} | {} |", saved.len());
        assert!(kept <= saved.len() && saved.len() > 1600, "{what}");
    }
}
