//! The backups and repositories of whole systems.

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
