//! A salvage gets what is intact out of a damaged repository.

use std::fs;
use std::path::Path;

use age::secrecy::ExposeSecret as _;
use rstest::rstest;
use serde_json::{Value, json};

use super::context::RepoContext;
use super::healing::add_three_points;
use crate::support::read_archive;

fn salvage(context: &RepoContext, words: &[&str], code: i32) -> Value {
    let arguments = [&["salvage", &context.location, "--json"], words].concat();
    context.lifeboat.call(&arguments).expect_code(code).json()
}

fn saved_sequences(context: &RepoContext, stream: &Value) -> Vec<u64> {
    let directory = context
        .lifeboat
        .home
        .path()
        .join(stream["directory"].as_str().unwrap());
    let content = read_archive(&directory.join("stream.tar.s2")).unwrap();
    content.messages.into_keys().collect()
}

fn remove(part: &Path) {
    fs::remove_file(part).unwrap();
}

fn overwrite(part: &Path) {
    fs::write(part, "decayed").unwrap();
}

#[rstest]
#[case::first_missing(0, remove)]
#[case::middle_destroyed(1, overwrite)]
#[case::last_destroyed(2, overwrite)]
#[tokio::test]
async fn a_destroyed_part_costs_only_its_messages(#[case] index: u8, #[case] destroy: fn(&Path)) {
    let context = RepoContext::start(1).await;
    let key = age::pq::Identity::generate();
    fs::write(
        context.lifeboat.home.path().join("key"),
        key.to_string().expose_secret(),
    )
    .unwrap();
    add_three_points(&context, &format!("--recipient {}", key.to_public())).await;
    destroy(&context.objects("data/S/*")[usize::from(index)]);
    let refusal = context
        .run("restore stream S --identity key --dry-run", 13)
        .stderr;
    assert!(refusal.contains("lifeboat salvage"), "{refusal}");

    let result = salvage(&context, &["--out", "saved", "--identity", "key"], 12);
    let lost = u64::from(index) * 10 + 1..=u64::from(index) * 10 + 10;
    let damaged = &result["streams"][0];
    assert_eq!(
        damaged["lost"][0]["first_sequence"],
        *lost.start(),
        "{result}"
    );
    assert_eq!(damaged["lost"][0]["last_sequence"], *lost.end(), "{result}");
    assert_eq!(damaged["sources"][0]["path"], context.location);
    let expected: Vec<_> = (1..=30)
        .filter(|sequence| !lost.contains(sequence))
        .collect();
    assert_eq!(saved_sequences(&context, damaged), expected);
    assert_eq!(saved_sequences(&context, &result["streams"][1]).len(), 30);
    assert_eq!(context.lifeboat.leftovers(), [""; 0]);
}

#[tokio::test]
async fn a_damaged_part_gives_its_intact_messages_and_a_backup_the_others() {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    // The damage costs one frame of the archive, which has up to 1 MiB.
    let payloads: Vec<String> = (0..30)
        .map(|_| {
            std::iter::repeat_with(fastrand::alphanumeric)
                .take(100_000)
                .collect()
        })
        .collect();
    for payload in &payloads {
        context.publish("S.a", payload).await;
    }
    context.add_point();
    let backup = context.path("nightly");
    let _saved = context.call_backup("S", &backup).expect_code(0);
    context.publish("S.a", "only in the repository").await;
    context.remove("S", 3).await;
    context.add_point_after_loss();
    let part = &context.objects("data/S/*")[0];
    let mut content = fs::read(part).unwrap();
    let middle = content.len() / 2;
    content[middle] ^= 1;
    fs::write(part, content).unwrap();

    let alone = salvage(&context, &["--out", "alone"], 12);
    let sequences = saved_sequences(&context, &alone["streams"][0]);
    assert!(sequences.len() > 1 && !sequences.contains(&3), "{alone}");

    let both = salvage(&context, &[backup.to_str().unwrap(), "--out", "both"], 0);
    let expected: Vec<_> = (1..=31).filter(|sequence| *sequence != 3).collect();
    assert_eq!(
        saved_sequences(&context, &both["streams"][0]),
        expected,
        "{both}"
    );
}
