//! `drill service`. The services with their mistakes are in `lifeboat_tests.bugs`.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rstest::rstest;

use crate::support::{Called, Lifeboat, root, run_python, spawn_until};

pub(super) const ORDER: &str = r#"orders.new={"order": "{id}"}"#;

/// The command of a service that publishes an invoice for each order, and so needs no dependency.
pub(super) fn service(name: &str) -> String {
    let python = root().join("target/venv/bin/python");
    format!(
        "'{}' -m lifeboat_tests.bugs.services {name}",
        python.display()
    )
}

fn drill(lifeboat: &Lifeboat, run: &str, options: &[&str]) -> Called {
    lifeboat.call(&[&["drill", "service", "--run", run, "--out", "out"], options].concat())
}

#[rstest]
#[case::crash("faulty --only acts-in-background")]
#[case::failed_work("both --only acknowledges-on-hand-over")]
#[case::each_call("both --only ignores-last-call")]
#[case::everyday_faults(
    "faulty --only retries-without-delay exits-on-malformed-message ignores-full-stream"
)]
#[ignore = "slow"]
#[case::faulty("faulty")]
#[ignore = "slow"]
#[case::fixed("fixed")]
#[ignore = "slow"]
#[case::fixed_under_all_faults(
    "fixed --all-faults --jobs 1 --only acknowledges-on-hand-over forgets-failed-publish"
)]
fn mistakes_are_found_and_counted(#[case] arguments: &str) {
    run_python(&format!("bugs.run {arguments}"));
}

#[test]
fn failure_has_a_story_and_a_scenario_that_repeats_it() {
    let lifeboat = Lifeboat::new();
    let options = [
        "--send",
        ORDER,
        "--fault",
        "lost-publish,slow-job",
        "--junit",
        "drills.xml",
    ];
    let output = drill(&lifeboat, &service("forgets-failed-publish"), &options)
        .expect_code(10)
        .stdout;
    for text in [
        "The service failed 1 of 2 drills.",
        "published to invoices.new, and got no response",
        "Not tried: slow-job. Name its database or HTTP service with --dependency.",
        "repeat it: lifeboat drill run out/lost-publish.toml",
        "first set LIFEBOAT_APP_COMMAND",
    ] {
        assert!(output.contains(text), "{text}: {output}");
    }
    let read = |name: &str| fs::read_to_string(lifeboat.home.path().join(name)).unwrap();
    assert!(read("out/report.html").contains(r#"<svg class="story""#));
    assert!(read("drills.xml").contains("<failure"));
    let mut repetition = lifeboat.command(&["drill", "run", "out/lost-publish.toml"]);
    repetition.env("LIFEBOAT_APP_COMMAND", service("forgets-failed-publish"));
    let repeated = Called::from(repetition.output().unwrap()).expect_code(10);
    assert!(
        repeated.stdout.contains("1 never stored"),
        "{}",
        repeated.stdout
    );
}

#[test]
fn service_uses_a_fixed_port_and_its_own_login() {
    let lifeboat = Lifeboat::new();
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port()
        .to_string();
    let run = format!(
        "NATS_URL=nats://shop:secret@127.0.0.1:{port} {}",
        service("forgets-failed-publish fixed")
    );
    let options = [
        "--send",
        r#"orders.new={"order": {number}}"#,
        "--port",
        &port,
        "--fault",
        "deployment",
        "--json",
    ];
    let result = drill(&lifeboat, &run, &options).expect_code(0).json();
    assert_eq!(result["drills"][1]["sent"], 30);
}

#[rstest]
#[case::exit("echo no such module; exit 3", &[], 11, "exit status: 3; last output: no such module")]
#[case::dependency("true", &["--dependency", "DATABASE=127.0.0.1:1"], 11, "cannot reach its dependency DATABASE")]
#[case::work(&service("forgets-failed-publish fixed"), &["--work", "echo other"], 11, "printed no ID of this drill")]
#[case::failed_work(&service("forgets-failed-publish fixed"), &["--work", "echo denied >&2; false"], 11, "denied")]
fn no_fault_is_tried_before_the_service_works(
    #[case] run: &str,
    #[case] options: &[&str],
    #[case] code: i32,
    #[case] text: &str,
) {
    let output = drill(
        &Lifeboat::new(),
        run,
        &[&["--send", ORDER], options].concat(),
    )
    .expect_code(code)
    .stdout;
    assert!(
        output.contains(text) && output.contains("No fault was tried"),
        "{output}"
    );
}

#[test]
fn dependency_without_a_call_makes_the_result_unknown() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let dependency = format!("CACHE=localhost:{port}");
    let run = format!(
        "[ \"${{CACHE%:*}}\" = localhost ] && {}",
        service("forgets-failed-publish fixed")
    );
    let options = [
        "--send",
        ORDER,
        "--dependency",
        &dependency,
        "--fault",
        "none",
    ];
    let output = drill(&Lifeboat::new(), &run, &options)
        .expect_code(11)
        .stdout;
    assert!(output.contains("No order has called CACHE"), "{output}");
}

#[rstest]
#[case::refused(
    "echo $LIFEBOAT_PREFIX-1",
    "true",
    "refused 4 of 5 orders without a fault"
)]
#[case::work_on_one_line(
    r#"seq -f "$LIFEBOAT_PREFIX-%g" "$LIFEBOAT_ORDERS" | tee -a orders"#,
    "cat orders orders | paste -sd,",
    "one line for each piece of work"
)]
fn commands_that_hide_orders_stop_the_drill(
    #[case] drive: &str,
    #[case] work: &str,
    #[case] text: &str,
) {
    let options = [
        "--drive", drive, "--work", work, "--fault", "none", "--json",
    ];
    let called = drill(
        &Lifeboat::new(),
        &service("forgets-failed-publish fixed"),
        &options,
    );
    assert!(called.stdout.contains(text), "{}", called.stdout);
    assert_ne!(called.json()["result"], "pass");
}

#[rstest]
#[case::no_orders(&[], "--send")]
#[case::no_payload(&["--send", "orders.new"], "SUBJECT=PAYLOAD")]
#[case::no_id(&["--send", "orders.new={}"], "a place for the ID")]
#[case::wildcard(&["--send", "orders.*={id}"], "without spaces or wildcards")]
#[case::repeated(&["--send", ORDER, "--dependency", "DB=127.0.0.1:1", "--dependency", "DB=127.0.0.1:2"], "names DB twice")]
#[case::url(&["--send", ORDER, "--dependency", "DB=postgres://localhost:5432"], "HOST:PORT")]
#[case::fault(&["--send", ORDER, "--fault", "crush"], "crash")]
#[case::definitions(&["--send", ORDER, "--definitions", "missing.json"], "missing.json")]
fn wrong_options_start_nothing(#[case] options: &[&str], #[case] text: &str) {
    let lifeboat = Lifeboat::new();
    let error = drill(&lifeboat, "true", options).expect_code(2).stderr;
    assert!(error.contains(text), "{error}");
    assert!(!lifeboat.home.path().join("out").exists());
}

#[tokio::test]
async fn kill_command_runs_although_lifeboat_is_killed() {
    let lifeboat = Lifeboat::new();
    let exists = async |name: &str| {
        let path = lifeboat.home.path().join(name);
        let probe = || async {
            if path.exists() {
                Probe::Ready(())
            } else {
                Probe::Pending(name.to_owned())
            }
        };
        until(Duration::from_secs(60), probe).await.unwrap();
    };
    let arguments = [
        "drill",
        "service",
        "--run",
        "sleep 1; touch started; sleep 600",
        "--send",
        ORDER,
        "--kill",
        "touch removed",
    ];
    let mut child = spawn_until(&mut lifeboat.command(&arguments), "starting the service");
    exists("started").await;
    assert!(!lifeboat.home.path().join("removed").exists());
    child.kill().unwrap();
    child.wait().unwrap();
    exists("removed").await;
}

mod needs_postgres {
    use crate::support::run_python;

    #[test]
    fn example_passes_all_faults() {
        run_python("bugs.example correct");
    }

    #[test]
    fn example_with_an_early_acknowledgement_fails() {
        run_python("bugs.example faulty --fault crash");
    }

    mod needs_containers {
        use super::run_python;

        #[test]
        fn example_crashes_in_compose() {
            run_python("bugs.example faulty --compose --fault crash");
            run_python("bugs.example correct --compose --fault crash,deployment");
        }
    }
}
