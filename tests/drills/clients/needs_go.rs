//! The Go client. Its cases are in `tests/go`, and use the nats.go of Debian.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::super::service::service;
use super::{LOSS, PARALLEL_TESTS, Project, output_of, shown_code};
use crate::support::root;

/// Compiles the tests in a directory, and returns the command that runs some of them.
fn go_test(project: &Project, directory: &Path, tests: &str) -> Command {
    fs::create_dir_all(project.path("go/src")).unwrap();
    symlink(root().join("clients/go"), project.path("go/src/lifeboat")).unwrap();
    let mut compiler = project.command("go");
    compiler
        .args(["test", "-c", "-o"])
        .arg(project.path("go.test"))
        .current_dir(directory)
        .env("GO111MODULE", "off")
        .env(
            "GOPATH",
            format!("{}:/usr/share/gocode", project.path("go").display()),
        );
    output_of(&mut compiler, 0);
    let mut command = project.command(project.path("go.test"));
    command.args([
        "-test.v",
        "-test.run",
        tests,
        "-test.parallel",
        &PARALLEL_TESTS.to_string(),
    ]);
    command
}

fn own_cases(project: &Project, tests: &str) -> Command {
    go_test(project, &root().join("tests/go"), tests)
}

#[test]
fn client_starts_steps_and_judges() {
    let project = Project::new();
    let output = output_of(&mut own_cases(&project, "^TestClient"), 0);
    assert_eq!(
        output.matches("--- PASS: TestClient").count(),
        4,
        "{output}"
    );
}

#[test]
fn lost_messages_and_failed_steps_fail_the_test() {
    let project = Project::new();
    let output = output_of(&mut own_cases(&project, "^TestFailing"), 1);
    for text in [
        LOSS,
        "--- FAIL: TestFailingLoss",
        "--- FAIL: TestFailingStep",
        "unknown node `n7`",
        "lifeboat has checked the drill",
    ] {
        assert!(output.contains(text), "{text}: {output}");
    }
    assert_eq!(project.0.leftovers(), [""; 0]);
}

#[test]
fn tests_of_the_manual_pass() {
    let project = Project::new();
    let tests = shown_code("docs/embed/go.md", &["package ", "func "]);
    fs::create_dir(project.path("shop")).unwrap();
    fs::write(project.path("shop/recovery_test.go"), &tests).unwrap();
    let output = output_of(&mut go_test(&project, &project.path("shop"), "."), 0);
    assert_eq!(
        output.matches("--- PASS").count(),
        tests.matches("func Test").count()
    );
}

#[test]
fn twenty_tests_run_side_by_side() {
    let project = Project::new();
    let output = output_of(&mut own_cases(&project, "^TestParallelRestart"), 0);
    assert_eq!(
        output.matches("--- PASS: TestParallelRestart/").count(),
        PARALLEL_TESTS
    );
    assert_eq!(project.leftovers(), [""; 0]);
}

#[tokio::test]
async fn a_killed_runner_leaves_nothing() {
    let project = Project::new();
    project
        .expect_cleanup_after_kill(own_cases(&project, "^TestParallelWait"))
        .await;
}

#[rstest::rstest]
#[case::correct("correct")]
#[case::mistaken("mistaken")]
fn example_service_has_the_expected_results(#[case] arguments: &str) {
    Project::new().run_example_service("go", arguments);
}

#[rstest::rstest]
#[case::faulty("acknowledges-before-publish", 1, "onward message")]
#[case::fixed(
    "acknowledges-before-publish fixed",
    0,
    "PASS: TestServiceFaults/crash"
)]
fn service_faults_hit_a_worker(#[case] name: &str, #[case] code: i32, #[case] text: &str) {
    let project = Project::new();
    let mut command = own_cases(&project, "^TestServiceFaults");
    let output = output_of(command.env("WORKER", service(name)), code);
    assert!(output.contains(text), "{output}");
}
