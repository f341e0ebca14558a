//! The Python client. Its cases are in `lifeboat_tests.client`.

use std::fs;
use std::process::Command;

use rstest::rstest;

use super::{LOSS, PARALLEL_TESTS, Project, output_of, shown_code};
use crate::support::root;

fn python(project: &Project) -> Command {
    project.command(root().join("target/venv/bin/python"))
}

fn pytest(project: &Project, arguments: &str) -> Command {
    let mut command = python(project);
    let options = "-m pytest -p no:cacheprovider --asyncio-mode=auto";
    command.args(options.split(' ')).args(arguments.split(' '));
    command
}

#[test]
fn client_starts_steps_and_judges() {
    let project = Project::new();
    output_of(
        &mut pytest(&project, "--pyargs lifeboat_tests.client.test_drill"),
        0,
    );
}

#[test]
fn lost_messages_fail_the_test() {
    let project = Project::new();
    let output = output_of(
        &mut pytest(&project, "--pyargs lifeboat_tests.client.losing"),
        1,
    );
    assert!(
        output.contains(LOSS) && output.contains("1 failed"),
        "{output}"
    );
}

#[rstest]
#[case::publishers("test_publishers")]
#[case::workers("test_workers")]
#[case::own_streams("test_own_streams")]
#[case::plugin("test_plugin")]
#[case::reports("test_reports")]
#[ignore = "slow"]
#[case::service_faults("test_service_faults")]
fn services_are_judged(#[case] module: &str) {
    let arguments = format!("-p pytester --pyargs lifeboat_tests.service.{module}");
    output_of(&mut pytest(&Project::new(), &arguments), 0);
}

#[rstest]
#[case::after_a_restart("correct --only full-restart")]
#[case::with_two_mistakes("mistaken --only retries-without-id acknowledges-before-work")]
#[ignore = "slow"]
#[case::correct("correct")]
#[ignore = "slow"]
#[case::mistaken("mistaken")]
fn example_service_has_the_expected_results(#[case] arguments: &str) {
    Project::new().run_example_service("python", arguments);
}

#[test]
fn manual_shows_the_test_of_the_example() {
    let test = fs::read_to_string(root().join("examples/billing/python/test_shop.py")).unwrap();
    let shown = shown_code("docs/embed/service.md", &["import "]);
    assert_eq!(shown.trim(), test.trim());
}

mod needs_containers {
    use super::{LOSS, Project, output_of, pytest};

    #[test]
    fn lost_messages_fail_the_test() {
        let project = Project::new();
        let mut command = pytest(&project, "--pyargs lifeboat_tests.client.losing");
        let output = output_of(command.env("LIFEBOAT_RUNTIME", "container"), 1);
        assert!(
            output.contains(LOSS) && output.contains("container engine"),
            "{output}"
        );
    }
}

#[test]
fn first_test_of_the_manual_needs_no_test_runner() {
    let project = Project::new();
    let test = shown_code("docs/embed/python.md", &["import lifeboat_nats, nats"]);
    let script =
        format!("{test}\nimport asyncio\nasyncio.run(test_orders_survive_a_lost_disk())\n");
    output_of(python(&project).args(["-c", &script]), 0);
    assert_eq!(project.leftovers(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn tests_of_the_manual_pass() {
    let project = Project::new();
    let tests = shown_code("docs/embed/python.md", &["import ", "async def "]);

    fs::write(project.path("test_recovery.py"), &tests).unwrap();
    let output = output_of(
        &mut pytest(&project, "-p lifeboat_nats.pytest_plugin test_recovery.py"),
        0,
    );
    assert!(output.contains("5 passed"), "{output}");
}

#[test]
#[ignore = "slow"]
fn twenty_tests_run_side_by_side() {
    let project = Project::new();
    let arguments =
        format!("-n {PARALLEL_TESTS} --pyargs lifeboat_tests.client.parallel -k restart");
    let output = output_of(&mut pytest(&project, &arguments), 0);
    assert!(output.contains("20 passed"), "{output}");
    assert_eq!(project.leftovers(), [""; 0]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_killed_runner_leaves_nothing() {
    let project = Project::new();
    let arguments = format!("-n {PARALLEL_TESTS} --pyargs lifeboat_tests.client.parallel -k waits");
    project
        .expect_cleanup_after_kill(pytest(&project, &arguments))
        .await;
}
