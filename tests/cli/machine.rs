//! Other users, special files, full disks and unusual environments.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use crate::support::{Called, Lifeboat, entries};

/// Runs shell commands, and then the program in the same shell.
fn call_after(lifeboat: &Lifeboat, preparation: &str, arguments: &[&str]) -> Called {
    let mut command = Command::new("sh");
    let script = format!("{preparation} && exec \"$0\" \"$@\"");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_lifeboat")]);
    let output = lifeboat.settle(command.args(arguments)).output();
    Called::from(output.unwrap())
}

/// Returns all paths below a directory that other users can access, with their mode.
fn accessible_to_others(directory: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let metadata = fs::symlink_metadata(&path).unwrap();
        if metadata.permissions().mode() & 0o077 != 0 {
            found.push(format!(
                "{} {:o}",
                path.display(),
                metadata.permissions().mode()
            ));
        }
        if metadata.is_dir() {
            found.extend(accessible_to_others(&path));
        }
    }
    found
}

#[test]
#[ignore = "slow"]
fn artifacts_are_private_and_reports_are_not() {
    let lifeboat = Lifeboat::new();
    let run = [
        "drill",
        "run",
        "r1-without-backup",
        "--metrics",
        "lifeboat.prom",
    ];
    // A drill needs none of these variables.
    let change = "umask 022 && unset PATH HOME && export TMPDIR=";
    let _done = call_after(&lifeboat, change, &run).expect_code(0);
    let home = lifeboat.home.path();
    let artifacts = home.join("lifeboat-runs");
    assert!(!entries(&artifacts).is_empty());
    assert_eq!(accessible_to_others(&artifacts), [""; 0]);
    let mode = |name: &str| home.join(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode("lifeboat-runs"), 0o700);
    assert_eq!(mode("lifeboat.prom"), 0o644);

    // A report contains the logs, and no file outside of the artifacts.
    let run = format!("lifeboat-runs/{}", entries(&artifacts)[0]);
    let report = || lifeboat.call(&["report", &*run, "--output", "-"]);
    let html_report = report().expect_code(0).stdout;
    assert!(
        html_report.contains("r1-without-backup")
            && !html_report.contains("cannot read the log of")
    );
    fs::write(home.join("private"), "s3cret").unwrap();
    let scenario = home.join(&run).join("scenario.toml");
    fs::remove_file(&scenario).unwrap();
    symlink(home.join("private"), &scenario).unwrap();
    let called = report();
    let output = called.stdout + &called.stderr;
    assert!(!output.contains("s3cret"), "{output}");
}

#[test]
fn special_files_and_huge_files_are_rejected() {
    let lifeboat = Lifeboat::new();
    for (make, expected) in [
        ("mkfifo", "not a complete backup"),
        ("truncate -s 10G", "at most 256 MiB"),
        ("ln -s /dev/zero", "not a complete backup"),
    ] {
        let prepare = format!("rm -rf x && mkdir x && {make} x/backup.json");
        let called = call_after(&lifeboat, &prepare, &["verify", "x"]);
        assert_ne!(called.code, Some(0));
        let output = called.stdout + &called.stderr;
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn error_explains_a_path_that_is_too_long_for_the_socket() {
    let lifeboat = Lifeboat::new();
    let long = lifeboat.home.path().join("x/".repeat(100));
    let change = format!("export TMPDIR='{}'", long.display());
    let called = call_after(&lifeboat, &change, &["lab", "up", "--nodes", "1"]);
    assert_ne!(called.code, Some(0));
    assert!(
        called.stderr.contains("XDG_RUNTIME_DIR"),
        "{}",
        called.stderr
    );
}

mod needs_root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn full_disk_ends_a_drill_and_is_its_reason() {
        let lifeboat = Lifeboat::new();
        // The drill only ends earlier if the disk is full.
        let text = r#"
name = "long"
guarantee = "replica-repair"
about = "The workload runs for a minute."

[cluster]
nodes = 3

[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 3

[[step]]
run = "60s"

[expect]
lost = "nothing"
replicas = 3
"#;
        let scenario = lifeboat.scenario("long.toml", text);
        // The file system is mounted in its own namespace.
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c"]);
        command.arg(
            "mount -t tmpfs -o size=100m none \"$TMPDIR\" && \
         (sleep 5; cat /dev/zero > \"$TMPDIR/other\") & \
         exec \"$0\" drill run \"$1\" --no-progress",
        );
        command.args([env!("CARGO_BIN_EXE_lifeboat"), &scenario]);
        command.env("LIFEBOAT_RUNTIME", "process");
        let output = lifeboat.settle(&mut command).output();
        let called = Called::from(output.unwrap()).expect_code(11);
        assert!(
            called.stdout.contains("the disk is full"),
            "{}",
            called.stdout
        );
    }
}
