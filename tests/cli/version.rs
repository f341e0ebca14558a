//! The program, its backups and its results name the version and the commit.

#[path = "../../build.rs"]
mod commit;

use std::fs;
use std::path::Path;
use std::process::Command;

use lifeboat_harness::Cluster;
use serde_json::Value;

use crate::support::{Lifeboat, root};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Empty in a build of sources without a repository.
const COMMIT: &str = env!("BUILT_COMMIT");
const FULL: &str = "2BCDF4970123456789abcdef0123456789abcdef";

/// Checks the key `lifeboat` of the one file that matches a pattern.
#[track_caller]
fn expect_recorded(lifeboat: &Lifeboat, pattern: &str) -> Value {
    let pattern = lifeboat.home.path().join(pattern);
    let mut paths = glob::glob(pattern.to_str().unwrap()).unwrap();
    let text = fs::read_to_string(paths.next().unwrap().unwrap()).unwrap();
    let document: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(document["lifeboat"], recorded(), "{text}");
    document
}

fn recorded() -> String {
    format!("{VERSION}+{COMMIT}")
        .trim_end_matches('+')
        .to_owned()
}

fn call(lifeboat: &Lifeboat, line: &str, code: i32) -> String {
    let called = lifeboat.call(&shlex::split(line).unwrap());
    called.expect_code(code).stdout
}

fn git(directory: &Path, arguments: &str) -> String {
    let mut command = Command::new("git");
    // In a hook, the variables of git would lead to the repository of this project.
    command
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.args(["-c", "user.name=Test", "-c", "user.email=test@example.com"]);
    let output = command
        .current_dir(directory)
        .args(arguments.split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Adds a commit, and returns its abbreviation.
fn add_commit(directory: &Path, message: &str) -> String {
    git(directory, &format!("commit --allow-empty -m {message}"));
    git(directory, "rev-parse HEAD")[..7].to_owned()
}

#[test]
fn the_version_is_printed_with_the_commit() {
    let expected = match COMMIT {
        "" => format!("lifeboat {VERSION}\n"),
        commit => format!("lifeboat {VERSION} ({commit})\n"),
    };
    assert_eq!(call(&Lifeboat::new(), "--version", 0), expected);
}

#[test]
#[ignore = "slow"]
fn results_of_drills_and_matrices_record_the_release() {
    let lifeboat = Lifeboat::new();
    let scenario = root().join("tests/compat/samples/result-3/drill/rolled-back/scenario.toml");
    lifeboat.scenario("drill.toml", &fs::read_to_string(scenario).unwrap());
    let output = call(&lifeboat, "drill run drill.toml --json", 10);
    lifeboat.scenario("output.json", &output);
    call(
        &lifeboat,
        "drill matrix drill.toml --server-version 2.15.1 --repeat 1 --out matrix",
        10,
    );
    for file in [
        "output.json",
        "matrix/results.jsonl",
        "matrix/runs/*/result.json",
    ] {
        assert_eq!(expect_recorded(&lifeboat, file)["format"], 6);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_points_and_restore_tests_record_the_release() {
    let lifeboat = Lifeboat::new();
    let cluster = Cluster::builder().nodes(1).start().await.unwrap();
    let (url, login) = (&cluster.client_urls()[0], cluster.credentials());
    let server = format!(
        "-s {url} --user {} --password {}",
        login.user, login.password
    );
    let sample = root().join("tests/compat/samples/5561f18/restore-test/nightly");
    let sample = shlex::try_quote(sample.to_str().unwrap()).unwrap();
    call(&lifeboat, &format!("restore stream {sample} {server}"), 0);
    call(&lifeboat, &format!("backup account backup {server}"), 0);
    call(
        &lifeboat,
        &format!("backup account --repo repository {server}"),
        0,
    );
    expect_recorded(&lifeboat, "backup/ORDERS/lifeboat.json");
    expect_recorded(&lifeboat, "backup/ORDERS/lifeboat-account.json");
    let points = lifeboat.home.path().join("repository/points");
    let point = fs::read_dir(points).unwrap().next().unwrap().unwrap();
    assert!(
        fs::read_to_string(point.path())
            .unwrap()
            .contains(&format!("\"{}\"", recorded()))
    );
    call(&lifeboat, "restore test backup", 0);
    let test = expect_recorded(&lifeboat, "**/restore-test.json");
    assert_eq!(test["format"], 2);
}

#[test]
fn examples_name_the_current_version() {
    let examples = glob::glob(root().join("examples/*").to_str().unwrap()).unwrap();
    let workflow = root().join("crates/drill/src/scenario/starter/workflow.yml");
    let files = examples.map(Result::unwrap).chain([workflow]);
    for path in files.filter(|path| path.is_file()) {
        let text = fs::read_to_string(&path).unwrap();
        for prefix in ["lifeboat@v", "lifeboat/run@v", "lifeboat:"] {
            for rest in text.split(prefix).skip(1) {
                let is_version = rest.starts_with(|first: char| first.is_ascii_digit());
                assert!(
                    !is_version || rest.starts_with(VERSION),
                    "{}",
                    path.display()
                );
            }
        }
    }
}

#[test]
fn a_given_commit_depends_on_no_file() {
    let found = commit::find(root(), FULL).unwrap();
    assert_eq!(found.commit.unwrap(), "2bcdf49");
    assert!(found.inputs.is_empty());
    for invalid in ["2bcdf4", "release-1", "2bcdf49\n", "äöüäöü"] {
        assert!(commit::find(root(), invalid).is_err(), "{invalid}");
    }
}

#[test]
fn the_commit_of_an_enclosing_repository_is_ignored() {
    let outer = tempfile::tempdir().unwrap();
    git(outer.path(), "init");
    add_commit(outer.path(), "other");
    let sources = outer.path().join("vendor");
    fs::create_dir(&sources).unwrap();
    assert_eq!(commit::find(&sources, ""), Ok(commit::Found::default()));
    fs::create_dir(sources.join(".git")).unwrap();
    assert_eq!(commit::find(&sources, ""), Ok(commit::Found::default()));

    let record = format!("{{\n  \"git\": {{\n    \"sha1\": \"{FULL}\"\n  }}\n}}");
    fs::write(sources.join(".cargo_vcs_info.json"), record).unwrap();
    let found = commit::find(&sources, "").unwrap();
    assert_eq!(found.commit.unwrap(), "2bcdf49");
}

#[test]
fn the_commit_follows_packed_branches_and_worktrees() {
    let directory = tempfile::tempdir().unwrap();
    let (main, linked) = (
        directory.path().join("main"),
        directory.path().join("linked"),
    );
    git(directory.path(), "init main");
    add_commit(&main, "first");
    git(&main, "worktree add ../linked");
    for (sources, message) in [(main, "second"), (linked, "third")] {
        git(&sources, "pack-refs --all");
        let before = commit::find(&sources, "").unwrap();
        assert!(before.inputs.iter().all(|path| path.exists()));
        let added = add_commit(&sources, message);
        let after = commit::find(&sources, "").unwrap();
        assert_eq!(after.commit, Some(added));
        let branch = after.inputs.last().unwrap();
        assert!(before.inputs.iter().any(|path| branch.starts_with(path)));
    }
}
