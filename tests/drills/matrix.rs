//! Drills on several server versions: resumed, partitioned, merged, added to a track record and inverted.

use std::fs;

use serde_json::Value;

use crate::support::{Called, Lifeboat, entries, expect_valid};

/// A short scenario with a fault and a recovery.
pub(crate) fn short(name: &str) -> String {
    format!(
        r#"
name = "{name}"
guarantee = "replica-repair"
about = "A follower is killed and started again."

[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 3

[[step]]
publish = {{ stream = "ORDERS", messages = 100 }}

[[step]]
kill = {{ node = "follower of ORDERS", as = "victim" }}

[[step]]
start = {{ node = "victim" }}

[[step]]
wait_replicas = {{ stream = "ORDERS", replicas = 3, within = "60s" }}

[expect]
lost = "nothing"
"#
    )
}

fn matrix(lifeboat: &Lifeboat, arguments: &[&str]) -> Called {
    let command = ["drill", "matrix", "--no-progress", "--json"];
    lifeboat.call(&[&command, arguments].concat())
}

/// The cells of a table: drill, version, number of runs, number of passed runs.
fn cells(table: &Value) -> Vec<(String, String, u64, u64)> {
    let mut cells = Vec::new();
    for row in table["rows"].as_array().unwrap() {
        for (version, cell) in row["cells"].as_object().unwrap() {
            let name = row["scenario"].as_str().unwrap().to_owned();
            let count = |key: &str| cell[key].as_u64().unwrap();
            cells.push((name, version.clone(), count("runs"), count("passed")));
        }
    }
    cells
}

#[test]
#[ignore = "slow"]
fn partitions_are_merged_and_resumed() {
    let lifeboat = Lifeboat::new();
    let home = lifeboat.home.path();
    for name in ["one", "two"] {
        lifeboat.scenario(&format!("{name}.toml"), &short(name));
    }
    let versions = "--server-version=2.12.8,2.15.1";
    let drills = ["one.toml", "two.toml", versions, "--repeat=1"];
    for (partition, out) in [("1/2", "first"), ("2/2", "second")] {
        let metrics = format!("{out}.prom");
        let options = [
            "--partition",
            partition,
            "--out",
            out,
            "--metrics",
            &metrics,
        ];
        let table = matrix(&lifeboat, &[&drills[..], &options].concat());
        let table = table.expect_code(0).json();
        assert_eq!(cells(&table).len(), 2, "{table}");
        expect_valid("matrix", &table);
        assert!(home.join(metrics).exists());
    }

    let merge = ["maintain", "merge", "first", "second", "--json"];
    let options = ["--out", "all", "--metrics", "all.prom"];
    let merged = lifeboat.call(&[&merge[..], &options].concat());
    let cell = |name: &str, version: &str| (name.to_owned(), version.to_owned(), 1, 1);
    let expected = [
        cell("one", "2.12.8"),
        cell("one", "2.15.1"),
        cell("two", "2.12.8"),
        cell("two", "2.15.1"),
    ];
    assert_eq!(cells(&merged.expect_code(0).json()), expected);
    let mut files = entries(&home.join("all"));
    files.sort();
    assert_eq!(files, ["junit.xml", "matrix.json", "matrix.md"]);
    let metrics = fs::read_to_string(home.join("all.prom")).unwrap();
    assert_eq!(
        metrics.matches("result=\"pass\"} 1.0").count(),
        4,
        "{metrics}"
    );
    assert!(metrics.ends_with("# EOF\n"), "{metrics}");
    let markdown = fs::read_to_string(home.join("all/matrix.md")).unwrap();
    assert!(
        markdown.contains("| one   | replica-repair | pass "),
        "{markdown}"
    );

    // Completed runs are not repeated. A truncated last line, as after a crash, is ignored.
    let results = home.join("first/results.jsonl");
    let complete = fs::read_to_string(&results).unwrap();
    assert_eq!(complete.lines().count(), 2);
    fs::write(&results, format!("{complete}{{\"scenario\":\"one\",\"scen")).unwrap();
    let options = [
        "--partition",
        "1/2",
        "--out",
        "first",
        "--resume",
        "--against",
        "all",
    ];
    let resumed = matrix(&lifeboat, &[&drills[..], &options].concat());
    let resumed = resumed.expect_code(0).stderr;
    assert!(
        resumed.contains("part 1/2, 2 of them done already"),
        "{resumed}"
    );
    assert_eq!(fs::read_to_string(&results).unwrap(), complete);
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn only_runs_that_a_track_record_lacks_are_added() {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("one.toml", &short("one"));
    let path = lifeboat.home.path().join("record.json");
    let record = || fs::read_to_string(&path).unwrap();
    let recorded = || cells(&serde_json::from_str(&record()).unwrap());
    let cell = |runs| vec![(String::from("one"), String::from("2.15.1"), runs, runs)];
    let drill = [
        "one.toml",
        "--server-version",
        "2.15.1",
        "--record",
        "record.json",
    ];
    let add = |options: &[&str]| {
        let called = matrix(&lifeboat, &[&drill[..], options].concat());
        called.expect_code(0).stderr
    };
    add(&["--out", "first"]);
    assert_eq!(recorded(), cell(1));

    let added = add(&["--out", "second", "--repeat", "2"]);
    assert!(added.contains("1 run of 1 drill on 1 version"), "{added}");
    assert_eq!(recorded(), cell(2));
    assert_eq!(record().matches(r#""lifeboat":"#).count(), 2);
    let unchanged = record();
    let complete = add(&["--out", "third", "--repeat", "2"]);
    assert!(complete.contains("nothing to run"), "{complete}");
    assert_eq!(record(), unchanged);

    // Runs of a drill that has changed do not count.
    let changed = short("one").replace("messages = 100", "messages = 90");
    lifeboat.scenario("one.toml", &changed);
    add(&["--out", "fourth"]);
    assert_eq!(recorded(), cell(1));
}

#[test]
fn invalid_arguments_are_rejected_before_a_drill_runs() {
    let lifeboat = Lifeboat::new();
    for (arguments, expected) in [
        (&["r3-no-spar"][..], "did you mean `r3-no-spare`?"),
        (&["--server-version", "2.99"], "2.99"),
        (&["--partition", "4/3"], "`4/3` is not a partition"),
        (
            &["--repeat", "3", "--max-repeat", "2"],
            "less than --repeat",
        ),
        (&["--against", "missing.json"], "missing.json: not a matrix"),
        (
            &["--record", "no/such/record.json"],
            "can't write no/such/record.json",
        ),
        (
            &["--metrics", "no/such/file.prom"],
            "can't write no/such/file.prom",
        ),
    ] {
        let error = matrix(&lifeboat, arguments).expect_code(2).stderr;
        assert!(error.contains(expected), "{error}");
    }
    fs::create_dir(lifeboat.home.path().join("invalid")).unwrap();
    lifeboat.scenario("invalid/results.jsonl", "{}\n");
    let error = lifeboat.call(&["maintain", "merge", "invalid"]);
    let error = error.expect_code(2).stderr;
    assert!(
        error.contains("results.jsonl:1: not a run of a matrix"),
        "{error}"
    );
    assert!(!lifeboat.home.path().join("lifeboat-matrix").exists());
}

#[test]
#[ignore = "slow"]
fn negative_controls_fail() {
    let lifeboat = Lifeboat::new();
    let control = |name: &str, scenario: &str| {
        let file = lifeboat.scenario(&format!("{name}.toml"), scenario);
        let arguments = ["maintain", "negative-control", "--no-progress", &file];
        lifeboat.call(&arguments).expect_code(0).stdout
    };
    let output = control("sound", &short("sound"));
    assert!(output.contains("sound: the control fails"), "{output}");
    // All messages before the fault are purged, so a drill that expects their loss passes as well. The control then
    // expects another number of replicas.
    let publish = "publish = { stream = \"ORDERS\", messages = 100 }";
    let purge = "run = \"300ms\"\n[[step]]\npurge = { stream = \"ORDERS\" }";
    let idle = short("idle").replace(publish, purge);
    let idle = idle.replace("[expect]\n", "[expect]\nmin_acknowledged = 1\n");
    let output = control("idle", &(idle + "[workload]\nrate = 1\n"));
    assert!(output.contains("expected 4"), "{output}");
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

/// A drill on one server that publishes 200 messages. `rest` follows its `[expect]` table.
fn single_server(name: &str, steps: &str, rest: &str) -> String {
    format!(
        r#"
name = "{name}"
guarantee = "replica-repair"
about = "The only server is stopped and started again."
cluster = {{ nodes = 1 }}
workload = {{ rate = 0 }}
stream = [{{ name = "ORDERS", subjects = ["orders.>"] }}]
step = [{{ publish = {{ stream = "ORDERS", messages = 200 }} }}, {steps}]

[expect]
lost = "nothing"
{rest}
"#
    )
}

const KNOWN: &str = "[[expect.known]]\nserver = \"*\"\nresult = \"fail\"\nbecause = \"a test\"\n";
const DAMAGE: &str = r#"{ kill = { node = "n1" } },
    { corrupt = { node = "n1", stream = "ORDERS", what = "last block", how = "remove" } },
    { start = { node = "n1" } }"#;
const RESTART: &str = r#"{ stop = { node = "n1" } }, { start = { node = "n1" } }"#;

#[test]
fn a_known_failure_excuses_only_its_own_loss_and_step() {
    let lifeboat = Lifeboat::new();
    let home = lifeboat.home.path();
    let steps = DAMAGE.replace("start", "expect_start_failure");
    let write = |name: &str, bounds: &str| {
        let text = single_server(name, &steps, &format!("{KNOWN}{bounds}"));
        lifeboat.scenario(&format!("{name}.toml"), &text)
    };
    let within = "max_lost = 200\nsteps = [\"expect_start_failure\"]";
    let files = [
        write("within", within),
        write("beyond", "max_lost = \"99%\"\nsteps = [\"kill\"]"),
    ];
    let options = [&*files[0], &*files[1], "--server-version", "2.15.1"];
    let table = matrix(&lifeboat, &options).expect_code(10).json();
    let bounds = "200 of 200 acknowledged messages are lost, but `max_lost` is 99%; \
                  step expect_start_failure failed, but `steps` has only kill";
    let read = |file: &str| fs::read_to_string(home.join("lifeboat-matrix").join(file)).unwrap();
    let junit = read("junit.xml");
    assert_eq!(junit.matches("<failure").count(), 1, "{junit}");
    assert!(junit.contains(bounds), "{junit}");

    // Reports of stored files agree.
    let run = table["rows"][0]["cells"]["2.15.1"]["artifacts"].as_str();
    for artifacts in [run.unwrap(), "lifeboat-matrix"] {
        let html = lifeboat.call(&["report", artifacts, "--output", "-"]);
        let html = html.expect_code(0).stdout;
        assert!(html.contains(&format!("not excused: {bounds}")));
    }
    let merged = lifeboat.call(&["maintain", "merge", "lifeboat-matrix"]);
    let merged = merged.expect_code(10).stdout;
    assert!(merged.contains(bounds), "{merged}");

    // Stored runs are judged by the current bounds, and --fail-on-known leaves no trace in them.
    let stored = read("results.jsonl");
    write("beyond", within);
    let resume = |more: &[&str]| matrix(&lifeboat, &[&options[..], &["--resume"], more].concat());
    let strict = resume(&["--fail-on-known"]).expect_code(10).stdout;
    assert!(strict.contains("not excused: --fail-on-known"), "{strict}");
    assert_eq!(read("junit.xml").matches("<failure").count(), 2);
    assert_eq!(cells(&resume(&[]).expect_code(0).json()).len(), 2);
    assert_eq!(read("results.jsonl"), stored);
}

#[test]
#[ignore = "slow"]
fn known_failures_are_retested_on_newer_versions_and_can_be_refused() {
    let lifeboat = Lifeboat::new();
    let known = format!("{KNOWN}last_measured = \"2.14.6\"");
    lifeboat.scenario("damaged.toml", &single_server("damaged", DAMAGE, &known));
    lifeboat.scenario("fixed.toml", &single_server("fixed", RESTART, &known));
    let run = |options: &[&str]| {
        let drills = ["drill", "run", "damaged.toml", "fixed.toml"];
        lifeboat.call(&[&drills[..], &["--server-version", "2.15.1"], options].concat())
    };
    let text = run(&[]).expect_code(0).stdout;
    for line in [
        "damaged on 2.15.1: known failure still failing in 1 of 1 run",
        "fixed on 2.15.1: known failure not seen in 1 run",
    ] {
        assert!(text.contains(line), "{text}");
    }
    let strict = run(&["--fail-on-known", "--json", "--junit", "junit.xml"]);
    let strict = strict.expect_code(10).json();
    expect_valid("runs", &strict);
    let as_expected = [0, 1].map(|run| strict["runs"][run]["as_expected"].as_bool());
    assert_eq!(as_expected, [Some(false), Some(true)]);
    assert_eq!(strict["retested"][0]["status"], "not-seen");
    let junit = fs::read_to_string(lifeboat.home.path().join("junit.xml")).unwrap();
    assert_eq!(junit.matches("--fail-on-known").count(), 1, "{junit}");
}

#[test]
#[ignore = "slow"]
fn two_versions_are_compared_and_only_differences_are_repeated() {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("sound.toml", &single_server("sound", RESTART, ""));
    lifeboat.scenario("damaged.toml", &single_server("damaged", DAMAGE, KNOWN));
    // Purged messages return before 2.11.2 (nats-server#6778).
    let purge = r#"{ purge = { stream = "ORDERS", keep = 50 } }, "#;
    let steps = purge.to_owned() + &RESTART.replace("stop", "kill");
    let known = KNOWN.replace('*', "<2.11.2");
    lifeboat.scenario("purged.toml", &single_server("purged", &steps, &known));
    let compare = |options: &[&str]| {
        let command = ["drill", "matrix", "--resume", "--no-progress"];
        let drills = ["damaged.toml", "purged.toml", "sound.toml"];
        let versions = ["--server-version", "2.10.26,2.15.1"];
        let called = lifeboat.call(&[&command[..], &drills, &versions, options].concat());
        called.expect_code(0)
    };
    let runs = |table: &Value| -> Vec<_> { cells(table).iter().map(|cell| cell.2).collect() };
    let once = compare(&["--repeat", "1", "--json"]).json();
    assert_eq!(runs(&once), [1; 6]);
    assert_eq!(once["comparisons"][0]["drills"][1]["trend"], "too-few-runs");

    let table = compare(&["--json"]).json();
    expect_valid("matrix", &table);
    // A slow recovery on a busy machine is a difference too, until the next runs refute it.
    let is_repeated: Vec<_> = runs(&table).iter().map(|runs| *runs >= 5).collect();
    assert_eq!(is_repeated, [false, false, true, true, false, false]);
    let drills = &table["comparisons"][0]["drills"];
    let trends = [&drills[0]["trend"], &drills[1]["trend"]];
    assert_eq!(trends, ["still-failing", "fixed"]);

    let resumed = compare(&[]);
    assert!(!resumed.stderr.contains("repeating"), "{}", resumed.stderr);
    let markdown = fs::read_to_string(lifeboat.home.path().join("lifeboat-matrix/matrix.md"));
    let html = lifeboat.call(&["report", "lifeboat-matrix", "--output", "-"]);
    let counts =
        "0 newly failing, 0 worse, 1 fixed, 1 still failing, 0 too few runs to tell, 1 unchanged";
    assert!(resumed.stdout.lines().next().unwrap().ends_with(counts));
    for report in [resumed.stdout, markdown.unwrap(), html.stdout] {
        assert!(report.contains(counts), "{report}");
        assert!(report.contains(": fails in 0 of 5 runs, was 5 of 5 runs"));
    }
}
