//! The command line without servers: help, lists, errors and exit codes.

use clap::CommandFactory as _;
use lifeboat::internal::cli::Cli;

use crate::support::{Called, Lifeboat};

const SCENARIO: &str = include_str!("../../scenarios/core/r3-follower-replaced.toml");

/// Checks that the program rejects these arguments, and returns the error.
#[track_caller]
fn error(lifeboat: &Lifeboat, arguments: &[&str], code: i32) -> String {
    lifeboat.call(arguments).expect_code(code).stderr
}

#[test]
fn every_command_has_a_help_text() {
    let lifeboat = Lifeboat::new();
    for command in [
        "",
        "drill",
        "drill run",
        "drill matrix",
        "maintain merge",
        "merge",
        "maintain negative-control",
        "restore stream",
        "restore test",
        "backup stream",
        "servers",
        "audit",
        "report",
        "lab",
        "lab kill",
    ] {
        let arguments: Vec<_> = command.split_whitespace().chain(["--help"]).collect();
        let help = lifeboat.call(&arguments).expect_code(0).stdout;
        let usage = format!("Usage: lifeboat {command}");
        assert!(help.contains(usage.trim_end()), "{help}");
    }
    let help = lifeboat.call(&["drill", "run", "--help"]).expect_code(0);
    let code = "11  inconclusive: a check or a drill could not run";
    assert!(help.stdout.contains(code), "{}", help.stdout);
    let help = lifeboat
        .call(&["lab", "kill", "--help"])
        .expect_code(0)
        .stdout;
    assert!(help.contains("Kill a server with SIGKILL"), "{help}");
}

#[test]
fn help_fits_two_screens_and_names_every_option() {
    let (lifeboat, mut commands) = (Lifeboat::new(), vec![(Vec::new(), Cli::command())]);
    while let Some((path, command)) = commands.pop() {
        let words = path.iter().map(String::as_str).chain(["--help"]);
        let help = lifeboat
            .call(&words.collect::<Vec<_>>())
            .expect_code(0)
            .stdout;
        assert!(help.lines().count() <= 100, "{help}");
        let shown = command
            .get_arguments()
            .filter(|option| !option.is_hide_set());
        for name in shown.filter_map(clap::Arg::get_long) {
            assert!(help.contains(&format!("--{name}")), "{name}: {help}");
        }
        // The steps of a lab are generated alike.
        let limit = if path == ["lab"] { 10 } else { usize::MAX };
        for below in command.get_subcommands().take(limit) {
            let path = [&path[..], &[below.get_name().to_owned()]].concat();
            commands.push((path, below.clone()));
        }
    }
    let details = lifeboat.call(&["help", "restore", "test"]).expect_code(0);
    assert!(
        details
            .stdout
            .contains("Private key of the client certificate")
    );
}

#[test]
fn the_help_of_labs_groups_the_steps() {
    let help = Lifeboat::new()
        .call(&["lab", "--help"])
        .expect_code(0)
        .stdout;
    for line in [
        "\n  down      End a lab",
        "\n  Servers   kill  kill-all",
        "\n  Network   partition",
    ] {
        assert!(help.contains(line), "{help}");
    }
    assert!(help.lines().count() < 50, "{help}");
}

#[test]
fn triage_without_a_system_user_points_to_the_audit() {
    let error = error(&Lifeboat::new(), &["triage", "--context", "prod"], 2);
    assert!(error.contains("`lifeboat audit --context NAME`"), "{error}");
}

#[test]
fn a_script_is_described_without_the_prefix_that_hides_kubernetes() {
    let lifeboat = Lifeboat::new();
    let step =
        "[[step]]\nexec = 'export KUBECONFIG=/dev/null KUBERNETES_SERVICE_HOST=; ./restore.sh'";
    let file = lifeboat.scenario("script.toml", &format!("{SCENARIO}\n{step}"));
    let steps = lifeboat
        .call(&["drill", "check", &file])
        .expect_code(0)
        .stdout;
    assert!(steps.contains(". run `./restore.sh`"), "{steps}");
}

#[test]
fn drill_list_as_json_describes_each_drill() {
    let list = Lifeboat::new().call(&["drill", "list", "--json"]);
    let list = list.expect_code(0).json();
    let drills = list.as_array().unwrap();
    let core = drills.iter().filter(|drill| drill["core"] == true);
    assert_eq!(core.count(), 7);
    let mut drills_2_15 = drills.iter();
    let rescued = drills_2_15.find(|drill| drill["name"] == "r3-meta-quorum-lost-rescued");
    assert_eq!(rescued.unwrap()["servers"], ">=2.15");
    for drill in drills {
        for key in ["name", "guarantee", "about"] {
            let text = drill[key].as_str();
            assert!(text.is_some_and(|text| !text.is_empty()), "{drill}");
        }
    }
}

#[test]
fn drill_list_shows_the_selected_drills_once() {
    let lifeboat = Lifeboat::new();
    let lines = |arguments: &[&str]| -> Vec<String> {
        let called = lifeboat.call(&[&["drill", "list"], arguments].concat());
        let stdout = called.expect_code(0).stdout;
        stdout.lines().map(str::to_owned).collect()
    };
    let all = lines(&["*"]);
    let header = &all[0];
    assert!(
        header.starts_with("drill ") && header.contains("guarantee"),
        "{header}"
    );
    let groups = lines(&[]);
    let sizes = groups
        .iter()
        .filter_map(|line| line.split_whitespace().nth(1)?.parse::<usize>().ok());
    assert_eq!(sizes.sum::<usize>(), all.len() - 1, "{groups:?}");
    let core = lines(&["core"]);
    assert_eq!(core.len(), 8, "{core:?}");
    let selected = lines(&["nats-*", "r1-without-backup", "nats-2792-rolling-wipe"]);
    assert!(
        selected.len() > 5 && selected.len() < all.len(),
        "{selected:?}"
    );
    let duplicates = selected
        .iter()
        .filter(|line| line.starts_with("nats-2792-rolling-wipe"));
    assert_eq!(duplicates.count(), 1, "{selected:?}");
    let unknown = error(&lifeboat, &["drill", "list", "nots-*"], 2);
    assert!(unknown.contains("drill list"), "{unknown}");
}

#[test]
fn drill_check_describes_valid_scenarios_and_locates_errors() {
    let lifeboat = Lifeboat::new();
    let valid = lifeboat.scenario("valid.toml", SCENARIO);
    let steps = lifeboat
        .call(&["drill", "check", &valid])
        .expect_code(0)
        .stdout;
    assert!(
        steps.contains("2. kill a follower of ORDERS and wipe its disk"),
        "{steps}"
    );

    let misspelled = SCENARIO.replace("peer_remove", "peer_remov");
    let misspelled = lifeboat.scenario("misspelled.toml", &misspelled);
    let invalid = lifeboat.scenario("invalid.toml", "nonsense");
    let missing = lifeboat.scenario("missing.toml", &SCENARIO.replace("replica-repair", ""));
    let files = ["drill", "check", &misspelled, &invalid, &missing, "no-such"];
    let errors = error(&lifeboat, &files, 2);
    for text in [
        "misspelled.toml:21:1: unknown step `peer_remov`",
        "did you mean `peer_remove`?",
        "invalid.toml:1:",
        "missing.toml:2:13: `` is not a valid guarantee name",
        "no-such: unknown scenario",
    ] {
        assert!(errors.contains(text), "{text}: {errors}");
    }
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

#[test]
fn drills_for_other_server_versions_are_skipped() {
    let lifeboat = Lifeboat::new();
    let text = SCENARIO.replace("[cluster]", "servers = \"<1.0\"\n\n[cluster]");
    let old = lifeboat.scenario("old.toml", &text);
    // Without a run there is no result.
    let called = lifeboat
        .call(&["drill", "run", &old, "--json"])
        .expect_code(11);
    assert_eq!(called.json()["runs"], serde_json::json!([]));
    let reason = "r3-follower-replaced: skipped, it applies to nats-server <1.0";
    assert!(called.stderr.contains(reason), "{}", called.stderr);
    let _valid = lifeboat.call(&["drill", "check", &old]).expect_code(0);
}

#[test]
fn no_drill_runs_if_one_name_is_unknown() {
    let lifeboat = Lifeboat::new();
    let unknown = error(&lifeboat, &["drill", "run", "r3-no-spare", "r3-no-spar"], 2);
    assert!(unknown.contains("did you mean `r3-no-spare`?"), "{unknown}");
    assert!(!lifeboat.home.path().join("lifeboat-runs").exists());
}

#[test]
fn invalid_arguments_exit_with_2() {
    let lifeboat = Lifeboat::new();
    for arguments in [
        &["drill"][..],
        &["drill", "run", "--jobs", "0"],
        &["drill", "run", "--server-version", "latest"],
        &["drill", "check"],
        &["servers", "fetch", "newest"],
        &["restore", "stream", "x", "--replicas", "9"],
    ] {
        error(&lifeboat, arguments, 2);
    }
}

/// Runs the program with environment variables.
fn call_with(lifeboat: &Lifeboat, arguments: &[&str], variables: &[(&str, &str)]) -> Called {
    let mut command = lifeboat.command(arguments);
    for name in [
        "LIFEBOAT_RUNTIME",
        "LIFEBOAT_SERVER",
        "LIFEBOAT_SERVER_VERSION",
    ] {
        command.env_remove(name);
    }
    let output = command.envs(variables.iter().copied()).output().unwrap();
    Called::from(output)
}

#[test]
fn missing_server_binary_is_explained() {
    let lifeboat = Lifeboat::new();
    let cache = lifeboat.home.path().to_str().unwrap();
    let variables = [("LIFEBOAT_CACHE", cache), ("PATH", "/nonexistent")];
    let called = call_with(&lifeboat, &["drill", "run", "--offline"], &variables);
    let error = called.expect_code(14).stderr;
    assert!(error.contains("set LIFEBOAT_SERVER"), "{error}");
}

#[test]
fn no_server_is_downloaded_if_one_version_is_unknown() {
    let lifeboat = Lifeboat::new();
    let cache = lifeboat.home.path().join("cache");
    let variables = [
        ("LIFEBOAT_CACHE", cache.to_str().unwrap()),
        ("LIFEBOAT_OFFLINE", "1"),
    ];
    let called = call_with(
        &lifeboat,
        &["servers", "fetch", "2.15.1", "2.99"],
        &variables,
    );
    let called = called.expect_code(2);
    assert_eq!(called.stdout, "");
    let error = called.stderr;
    assert!(error.contains("`2.99` is not a server version"), "{error}");
}

#[test]
fn servers_list_marks_the_default_version() {
    let list = Lifeboat::new().call(&["servers", "list", "--json"]);
    let list = list.expect_code(0).json();
    let servers = list.as_array().unwrap().iter();
    let default = servers.filter(|server| server["default"] == true);
    let versions: Vec<_> = default.map(|server| server["version"].as_str()).collect();
    let expected = lifeboat_harness::DEFAULT_VERSION.to_string();
    assert_eq!(versions, [Some(expected.as_str())]);
}

#[test]
fn unreachable_server_exits_with_14() {
    let lifeboat = Lifeboat::new();
    let server = "nats://127.0.0.1:1";
    let backup = ["backup", "stream", "S", "backup", "--server", server];
    let unreachable = error(&lifeboat, &backup, 14);
    assert!(unreachable.contains(server), "{unreachable}");
    assert!(!lifeboat.home.path().join("backup").exists());
}

#[test]
fn missing_container_engine_is_explained() {
    let lifeboat = Lifeboat::new();
    let arguments = ["drill", "run", "--runtime", "container", "--offline"];
    let variables = [("DOCKER_HOST", "tcp://127.0.0.1:1")];
    let called = call_with(&lifeboat, &arguments, &variables).expect_code(14);
    let text = "no container engine answers (tried: DOCKER_HOST=tcp://127.0.0.1:1)";
    assert!(called.stderr.contains(text), "{}", called.stderr);
    assert_eq!(called.stdout, "");
}

#[test]
fn images_require_the_container_runtime() {
    let lifeboat = Lifeboat::new();
    let arguments = ["drill", "run", "--image", "nats:2.12-alpine"];
    let error = call_with(&lifeboat, &arguments, &[]).expect_code(2).stderr;
    assert!(error.contains("--runtime container"), "{error}");
}

#[test]
fn series_with_a_later_release_says_that_it_is_not_the_newest() {
    let lifeboat = Lifeboat::new();
    for (version, has_note) in [("2.12", true), ("2.12.8", false), ("2.15.1", false)] {
        let called = lifeboat.call(&["drill", "run", "missing", "--server-version", version]);
        let note =
            "2.12 selects 2.12.8, which is not the newest release of its series; to use 2.12.15";
        assert_eq!(called.stderr.contains(note), has_note, "{}", called.stderr);
        assert_eq!(called.stderr.contains("note:"), has_note);
    }
}
