//! The backups and repositories of whole systems.

use lifeboat_archive::internal::offline::{SystemFiles, read_notes};
use lifeboat_model::internal::finding::{Detail, topics};

use crate::support::{Lifeboat, root};

#[rstest::rstest]
#[case("system-1")]
#[case("system-1-copied")]
#[case("system-1-optional-keys")]
#[case("system-1-topology")]
#[case("system-1-unselected")]
fn the_first_formats_open(#[case] sample: &str) {
    let (lifeboat, samples) = (
        Lifeboat::new(),
        root().join("tests/compat/samples").join(sample),
    );
    let [backup, repository] =
        ["backup", "repository"].map(|name| samples.join(name).display().to_string());
    let _sound = lifeboat
        .call(&["repo", "verify", "--repo", &repository])
        .expect_code(0);
    let _exported = lifeboat
        .call(&["repo", "export", "out", "--repo", &repository])
        .expect_code(if sample.ends_with("unselected") {
            12
        } else {
            0
        });
    for path in [&backup, "out"] {
        let info = lifeboat.call(&["info", path]).expect_code(0).stdout;
        for expected in [
            "ORDERS: 3 messages",
            "SALES: 3 messages",
            "2 accounts and 3 JWTs",
        ] {
            assert!(info.contains(expected), "{info}");
        }
    }
}

/// Account `billing` had no login, and the messages of `shop/CARTS` were read one by one. The first sample says that in
/// sentences, with manifests and repositories of version 5. The second has findings, and version 6.
#[rstest::rstest]
fn what_a_backup_lacks_keeps_its_account(#[values("system-1-sentences", "system-2")] sample: &str) {
    let samples = root().join("tests/compat/samples").join(sample);
    let backup = samples.join("backup");

    let record = SystemFiles::open(&backup).unwrap().record;
    let lack = record.missing.first().unwrap();
    assert_eq!(lack.topic, topics::INCOMPLETE_BACKUP);
    assert!(
        lack.concerns_account("billing") && lack.is(Detail::AccountStreams),
        "{lack:?}"
    );
    let notes = read_notes(&backup);
    let note = notes.first().unwrap();
    assert_eq!(note.place.path(), "shop/CARTS");
    assert!(note.text.contains("one by one"), "{note}");

    let lifeboat = Lifeboat::new();
    let repository = samples.join("repository").display().to_string();
    let export = |more: &[&str]| {
        lifeboat.call(&[&["repo", "export", "--json", "--repo", &repository], more].concat())
    };
    let whole = export(&["whole"]).expect_code(12).json();
    assert_eq!(whole["missing"], serde_json::json!([lack.text]));
    let _complete = export(&["shop", "--include", "shop/*"]).expect_code(0);
}
