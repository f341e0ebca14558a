//! A path of another kind than the command takes gets an error with the next step.

use std::fs::File;
use std::os::unix::fs::symlink;

use rstest::rstest;

use crate::support::context::TestContext;
use crate::support::{Lifeboat, root};

const ACCOUNT_BACKUP: &str = "tests/compat/samples/5561f18/backups/account";

#[tokio::test]
async fn packed_and_dated_backups_are_not_called_damaged() {
    let context = TestContext::start(1).await;
    let lifeboat = Lifeboat::new();
    let home = lifeboat.home.path();
    let mut packed = tar::Builder::new(File::create(home.join("backup.tar")).unwrap());
    packed
        .append_dir_all("nightly", root().join(ACCOUNT_BACKUP))
        .unwrap();
    packed.finish().unwrap();
    std::fs::create_dir(home.join("all")).unwrap();
    for day in ["all/2026-12-30", "all/2026-12-31"] {
        symlink(root().join(ACCOUNT_BACKUP), home.join(day)).unwrap();
    }
    let restore = format!("restore account {}", context.connect_arguments().join(" "));
    let listing = lifeboat.call(&["info", "all"]).expect_code(0).stdout;
    assert!(listing.contains("all/2026-12-31"), "{listing}");
    let error = lifeboat.call(&["info", "backup.tar"]).expect_code(2).stderr;
    assert!(error.contains("unpack it with"), "{error}");
    for command in ["verify", "restore test", &restore] {
        for (path, advice) in [
            ("backup.tar", "unpack it with"),
            ("all", "name one of them: all/2026-12-31, all/2026-12-30"),
        ] {
            let arguments = Vec::from_iter(command.split(' ').chain([path]));
            let error = lifeboat.call(&arguments).expect_code(2).stderr;
            assert!(
                error.contains(advice) && !error.contains("salvage"),
                "{error}"
            );
        }
    }
}

#[test]
fn a_backup_below_the_path_or_in_a_packed_file_is_named() {
    let lifeboat = Lifeboat::new();
    let home = lifeboat.home.path();
    for directory in ["deep/host/2026", "snapshots", "zipped"] {
        std::fs::create_dir_all(home.join(directory)).unwrap();
    }
    let account = root().join(ACCOUNT_BACKUP);
    symlink(&account, home.join("deep/host/2026/nightly")).unwrap();
    let pattern = format!("{}/*/stream.*.s2", account.display());
    let archive = glob::glob(&pattern).unwrap().next().unwrap().unwrap();
    std::fs::copy(archive, home.join("snapshots/S.snapshot")).unwrap();
    let mut packed = tar::Builder::new(File::create(home.join("snapshots.tar")).unwrap());
    packed
        .append_dir_all("all", home.join("snapshots"))
        .unwrap();
    packed.finish().unwrap();
    std::fs::write(home.join("zipped/b.zip"), b"PK\x03\x04").unwrap();
    std::fs::write(home.join("b.tar.zst"), b"\x28\xb5\x2f\xfd").unwrap();

    for command in ["verify", "info"] {
        for (path, advice) in [
            ("deep", "name one of them: deep/host/2026/nightly"),
            ("snapshots", "name one of them: snapshots/S.snapshot"),
            ("snapshots.tar", "unpack it with `tar xf`"),
            ("zipped", "b.zip: it is packed; unpack it with `unzip`"),
            ("zipped/b.zip", "unpack it with `unzip`"),
            ("b.tar.zst", "unpack it with `zstd -d`"),
        ] {
            let error = lifeboat.call(&[command, path]).expect_code(2).stderr;
            assert!(
                error.contains(advice) && !error.contains("salvage"),
                "{error}"
            );
        }
    }
    for named in ["deep/host/2026/nightly", "snapshots/S.snapshot"] {
        let _sound = lifeboat.call(&["verify", named]).expect_code(0);
    }
}

#[rstest]
#[case("--context")]
#[case("--creds")]
#[case("--tlsca")]
fn huge_login_files_meet_a_stated_limit(#[case] option: &str) {
    let lifeboat = Lifeboat::new();
    let path = lifeboat.home.path().join("huge.json");
    File::create(&path).unwrap().set_len(3 << 30).unwrap();
    let called = lifeboat.call(&[
        "audit",
        "--server",
        "127.0.0.1:1",
        option,
        path.to_str().unwrap(),
    ]);
    let error = called.expect_code(2).stderr;
    assert!(
        error.contains("huge.json: it is larger than 16 MiB"),
        "{error}"
    );
}
