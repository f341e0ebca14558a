//! Commands, flags and values of release 1b3dcf3, and the notes that name their current spelling.

use std::fs;

use serde_json::{Value, json};

use crate::support::context::TestContext;
use crate::support::{Called, Lifeboat, entries, root};

fn call(lifeboat: &Lifeboat, line: &str) -> Called {
    lifeboat.call(&shlex::split(line).unwrap())
}

/// Returns the only note about the spelling.
#[track_caller]
fn note(called: &Called) -> &str {
    let lines = called.stderr.lines();
    let notes: Vec<_> = lines.filter(|line| line.starts_with("note: ")).collect();
    assert_eq!(notes.len(), 1, "{}", called.stderr);
    notes[0]
}

#[test]
fn old_commands_and_flags_are_accepted_and_name_the_current_ones() {
    let lifeboat = Lifeboat::new();
    for (typed, current) in [
        ("drill matrix --server 2.12.8", "`--server-version`"),
        ("drill merge --out o --record r", "`maintain merge`"),
        (
            "drill prove --server s --evidence e",
            "`maintain negative-control`",
        ),
        ("drill run --server s", "`--server-binary`"),
        ("lab add", "`lab add-node`"),
        ("lab remove n1", "`lab peer-remove`"),
        ("restore account b --reset-consumers", "always set back"),
        ("restore stream b --reset-consumers", "always set back"),
    ] {
        let called = call(&lifeboat, &format!("{typed} --help")).expect_code(0);
        assert!(note(&called).contains(current), "{}", called.stderr);
    }
    for (command, old) in [("drill", "catalogue"), ("lab", "step ")] {
        let help = lifeboat.call(&[command, "--help"]).expect_code(0);
        assert!(
            !help.stdout.contains(&format!("  {old}")),
            "{}",
            help.stdout
        );
        assert_eq!(help.stderr, "");
    }
}

#[test]
fn old_name_of_a_schema_prints_the_current_one() {
    let lines = ["schema rehearsal", "schema restore-test"];
    let [old, current] = lines.map(|line| call(&Lifeboat::new(), line).expect_code(0));
    assert_eq!(old.stdout, current.stdout);
    assert_eq!(note(&old), "note: `rehearsal` is now `restore-test`");
    assert_eq!(current.stderr, "");
}

#[test]
#[ignore = "slow"]
fn catalogue_is_printed_or_written_into_a_page() {
    let lifeboat = Lifeboat::new();
    let record = root().join("scenarios/track-record.json");
    let printed = lifeboat.call(&["drill", "catalogue", "--matrix", record.to_str().unwrap()]);
    let printed = printed.expect_code(0);
    assert!(printed.stdout.contains("| 2.15.1 |"));
    assert!(note(&printed).contains("`maintain docs`"));

    let page = "top\n<!-- catalogue -->\nstale row\n<!-- end of catalogue -->\nend";
    let page = lifeboat.scenario("page.md", page);
    let _written = call(&lifeboat, "drill catalogue --write page.md").expect_code(0);
    let text = fs::read_to_string(&page).unwrap();
    assert!(text.starts_with("top\n") && text.ends_with("-->\nend"));
    assert!(text.contains("r1-without-backup") && !text.contains("stale row"));
    fs::write(&page, "no markers").unwrap();
    let _rejected = call(&lifeboat, "drill catalogue --write page.md").expect_code(2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn old_commands_test_backups_and_live_systems() {
    let context = TestContext::start(1).await;
    for name in ["A", "B"] {
        context.create_stream(name, 1, &json!({})).await;
        context.publish_bulk(name, 5, 100).await;
    }
    let lifeboat = Lifeboat::new();
    let server = context.cluster.binary();
    let connect = context.connect_arguments().join(" ");
    let line = format!(
        "drill live {connect} --json --rehearse-on {} --keep kept B",
        server.version
    );
    let mut live = lifeboat.command(&shlex::split(&line).unwrap());
    // This command never read the variable.
    live.env("LIFEBOAT_SERVER", "/missing");
    let live = Called::from(live.output().unwrap()).expect_code(0);
    let streams = live.json()["streams"].as_array().unwrap().clone();
    assert_eq!((streams.len(), &streams[0]["stream"]), (1, &json!("B")));
    let events = live.stderr.lines().map(serde_json::from_str::<Value>);
    let events: Vec<_> = events.map(Result::unwrap).collect();
    assert!(
        events[0]["text"]
            .as_str()
            .unwrap()
            .contains("`restore test`")
    );

    let _saved = call(&lifeboat, &format!("backup account all {connect}")).expect_code(0);
    let binary = server.path.display();
    for command in [
        format!("drill backup --server '{binary}' --evidence runs --reset-consumers"),
        String::from("restore test --artifacts runs"),
    ] {
        let line = format!("{command} all --sample 1 --seed 7 --json");
        let tested = call(&lifeboat, &line).expect_code(0);
        assert_eq!(tested.json()["sample"]["seed"], 7);
        assert!(tested.stderr.contains("`--seed` is now `--sample-seed`"));
    }
    assert_eq!(entries(&lifeboat.home.path().join("runs")).len(), 2);

    let _converted = call(&lifeboat, "convert all/A tar --to tar").expect_code(0);
    assert!(lifeboat.home.path().join("tar/stream.tar.s2").exists());
}

#[test]
fn seed_without_an_effect_is_reported_without_its_value() {
    for arguments in ["--seed 7", "--sample 1 --seed SUSECRET"] {
        let called = call(
            &Lifeboat::new(),
            &format!("restore test missing {arguments}"),
        );
        assert!(note(&called).contains("`--seed` has no effect"));
        assert!(!called.stderr.contains("SECRET"));
    }
}

/// A lab that ends with the test.
struct Lab(Lifeboat);

impl Drop for Lab {
    fn drop(&mut self) {
        let _ended = call(&self.0, "lab down --discard");
    }
}

#[test]
#[ignore = "slow"]
fn old_verbs_run_their_steps_in_a_lab() {
    let lab = Lab(Lifeboat::new());
    let _up = call(&lab.0, "lab up --stream S --rate 0 --evidence runs").expect_code(0);
    let run = |typed: &str| call(&lab.0, &format!("lab {typed}")).expect_code(0);
    let _published = run("publish S 5");
    let _complete = run("wait S --replicas 3 --within 30s");
    let _slow = run("delay n1 --from n2 --by 1ms");
    let _cut = run("cut n3 --way out");
    let _healed = run("heal n1 n3");
    let _stopped = run("step 'stop = { node = \"n3\" }'");
    let _corrupted = run("corrupt n3 --stream S");
    let history = run("history").stdout;
    for step in [
        r#"publish = { stream = "S", messages = 5 }"#,
        r#"wait_replicas = { stream = "S", replicas = 3, within = "30s" }"#,
        r#"latency = { node = "n1", by = "1ms", from = "n2" }"#,
        r#"partition = { node = "n3", direction = "out" }"#,
        r#"heal = { node = ["n1", "n3"] }"#,
        r#"stop = { node = "n3" }"#,
        r#"corrupt = { node = "n3", stream = "S", how = "flip", what = "last block" }"#,
    ] {
        assert!(history.contains(step), "{step}\n{history}");
    }
}
