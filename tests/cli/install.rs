//! Installs a release with `install.sh`, from a directory with the layout of a release.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::{Called, entries, root};

const NAMES: [&str; 4] = [
    "x86_64-unknown-linux-musl",
    "aarch64-unknown-linux-musl",
    "x86_64-apple-darwin",
    "aarch64-apple-darwin",
];

/// Writes a release whose program is a shell script with this command.
pub(crate) fn publish(release: &Path, command: &str) {
    fs::create_dir(release).unwrap();
    let script = "printf '#!/bin/sh\\n%s\\n' \"$1\" > lifeboat && chmod +x lifeboat
        for target in $2; do
            tar czf \"lifeboat-$target.tar.gz\" lifeboat
            sha256sum \"lifeboat-$target.tar.gz\" > \"lifeboat-$target.sha256\"
        done";
    let published = Command::new("sh")
        .args(["-ec", script, "sh", command, &NAMES.join(" ")])
        .current_dir(release)
        .status();
    assert!(published.unwrap().success());
}

#[test]
fn installer_checks_the_digest_and_replaces_an_older_version() {
    let home = tempfile::tempdir().unwrap();
    let install = |version: &str, is_intact: bool| {
        let release = home.path().join(version);
        publish(&release, &format!("echo lifeboat {version}"));
        if !is_intact {
            for name in NAMES {
                let archive = release.join(format!("lifeboat-{name}.tar.gz"));
                fs::write(archive, "damaged").unwrap();
            }
        }
        let installed = Command::new("sh")
            .arg(root().join(".github/release/install.sh"))
            .env("HOME", home.path())
            .env("TMPDIR", home.path())
            .env_remove("LIFEBOAT_INSTALL_DIR")
            .env(
                "LIFEBOAT_INSTALL_URL",
                format!("file://{}", release.display()),
            )
            .output();
        Called::from(installed.unwrap())
    };
    let first = install("0.1.0", true).expect_code(0).stdout;
    assert!(first.contains("lifeboat 0.1.0: "), "{first}");
    assert!(first.contains("to your PATH"), "{first}");
    let _second = install("0.2.0", true).expect_code(0);
    let damaged = install("0.3.0", false).expect_code(1).stderr;
    assert!(damaged.contains("published SHA-256"), "{damaged}");

    let directory = home.path().join(".local/bin");
    assert_eq!(entries(&directory), ["lifeboat"]);
    let version = Command::new(directory.join("lifeboat")).output().unwrap();
    assert_eq!(version.stdout, b"lifeboat 0.2.0\n");
    assert_eq!(entries(home.path()).len(), 4, "temporary files remain");
}
