//! Power failures of the machine that makes a backup.

use std::process::Command;

use serde_json::json;
use tokio::task::block_in_place;

use crate::support::Lifeboat;
use crate::support::context::{STREAM, TestContext};

/// Runs a command on a disk. A copy of the image right after its exit has what a power failure would leave.
const SCRIPT: &str = r#"
set -e
PATH=$PATH:/usr/sbin:/sbin
truncate -s 256M image
mkfs.ext4 -q image
mkdir disk dark
mount -o loop,commit=600 image disk
"$@"
echo lost >disk/unsynced
cp --sparse=always image copy
mount -o loop copy dark
cp -R dark after
"#;

mod needs_root {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs root"]
    async fn a_backup_that_has_exited_with_0_is_whole_after_a_power_failure() {
        // Each version has its own archive format.
        for version in ["2.14.6", "2.15.1"] {
            let context = TestContext::start_version(1, version).await;
            context.create_sample_stream(1, &json!({})).await;
            for command in [&["backup", "stream", STREAM][..], &["backup", "account"]] {
                let lifeboat = Lifeboat::new();
                let mut script = Command::new("unshare");
                script.args([
                    "--mount",
                    "sh",
                    "-c",
                    SCRIPT,
                    "sh",
                    env!("CARGO_BIN_EXE_lifeboat"),
                ]);
                script
                    .args(command)
                    .arg("disk/nightly/monday")
                    .args(context.connect_arguments());
                let output = block_in_place(|| lifeboat.settle(&mut script).output().unwrap());
                assert!(output.status.success(), "{output:?}");
                let unsynced = std::fs::read(lifeboat.home.path().join("after/unsynced"));
                assert_eq!(unsynced.unwrap_or_default(), b"");
                let verified = lifeboat.call(&["verify", "after/nightly/monday", "--json"]);
                assert_eq!(
                    verified.expect_code(0).json()["sealed"],
                    true,
                    "{command:?}"
                );
            }
        }
    }
}
