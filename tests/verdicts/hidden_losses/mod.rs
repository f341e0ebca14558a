//! Mistakes of runbooks that leave no trace at the end, because later writes and limits remove the same messages.

mod recoveries;

use rstest::rstest;
use serde_json::{Value, json};

use crate::support::{Lifeboat, root};

const RESTORE: &str = "lifeboat restore account \"$LIFEBOAT_WORK/b\"";
const BACK_UP: &str =
    "{ exec = { command = 'lifeboat backup account \"$LIFEBOAT_WORK/b\"', backup = 'b' } }";
const WAIT: &str = "{ wait_app = { app = 'a', published = 20 } }";
const PUBLISH: &str = "{ publish = { stream = 'O', messages = 20 } }";
const STOP: &str = "{ stop_app = { app = 'a' } }";
const START: &str = "{ start_app = { app = 'a' } }";

/// A command with the functions `tool` and `writer`, as a TOML string.
fn command(text: &str) -> Value {
    let directory = root().join("tests/python/lifeboat_tests/generated");
    let directory = shlex::try_quote(directory.to_str().unwrap()).unwrap();
    json!(format!(
        "tool() {{ python3 -B {directory}/tools.py \"$@\"; }}; \
         writer() {{ exec python3 -B {directory}/writer.py \"$@\"; }}; {text}"
    ))
}

/// Runs a drill that loses the disk between two lists of steps, and returns its run and the texts of its findings.
#[track_caller]
fn drill(top: &str, steps: [&[&str]; 2], restore: &str, code: i32) -> (Value, String) {
    let ([before, after], restore) = (steps.map(|steps| steps.join(", ")), command(restore));
    let name = if before.contains("backup = 'b'") {
        ", restores = 'b'"
    } else {
        ""
    };
    let restore = format!("{{ exec = {{ command = {restore}{name} }} }}");
    let loss = "{ kill_all = { wipe = true } }, { start_all = {} }";
    run(top, &[&before, loss, &restore, &after], code)
}

#[track_caller]
fn run(top: &str, steps: &[&str], code: i32) -> (Value, String) {
    run_expecting("after-backup", top, steps, code)
}

#[track_caller]
fn run_expecting(lost: &str, top: &str, steps: &[&str], code: i32) -> (Value, String) {
    let unchecked = match top.contains("expect.unchecked") {
        true => "",
        false => "expect.unchecked = 'nothing'",
    };
    let text = format!(
        "name = 'hidden'\nguarantee = 'restore-r1'\nabout = 'A runbook.'\ncluster.nodes = 1\n\
         expect.lost = '{lost}'\n{unchecked}\nexpect.min_acknowledged = 1\n{top}\n\
         step = [{}]\n",
        steps.join(", ")
    );
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("hidden.toml", &text);
    let called = lifeboat.call(&["drill", "run", &file, "--json", "--no-progress"]);
    let run = called.expect_code(code).json()["runs"][0].take();
    let findings = run["findings"].to_string();
    (run, findings)
}

#[rstest]
#[case::right("true", 0, "")]
#[case::purged("tool purge KEYS", 10, "stream KEYS lacks 3 acknowledged messages")]
#[case::overwritten("tool publish KEYS KEYS.1", 11, "saw no publish of 1 message")]
fn keys_that_an_application_writes_again_are_checked(
    #[case] mistake: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let app = command("writer KEYS");
    let top = format!("workload.rate = 0\napp = [{{ name = 'a', command = {app} }}]");
    let before = [WAIT, BACK_UP, "{ run = '300ms' }", WAIT, STOP];
    let restore = format!("{RESTORE} && {mistake}");
    let after = [START, WAIT, "{ run = '1s' }"];
    let (run, findings) = drill(&top, [&before, &after], &restore, code);
    assert!(findings.contains(cause), "{findings}");
    // The values after the backup were rolled back, not replaced.
    assert!(run["lost"].as_u64() > Some(3), "{run}");
}

#[test]
fn publishes_of_a_long_outage_hide_no_rollback() {
    let keys = "keys = 20, config.max_msgs_per_subject = 1";
    let top = format!("workload.rate = 100\nstream = [{{ {ORDERS}, {keys} }}]");
    let (kill, start) = ("{ kill_all = {} }", "{ start_all = {} }");
    let publish = "{ publish = { stream = 'O', messages = 30 } }";
    let steps = [
        "{ stop_workload = {} }",
        publish,
        kill,
        "{ copy_disk = { node = 'n1', as = 'old' } }",
        start,
        publish,
        kill,
        "{ roll_back = { node = 'n1', to = 'old' } }",
        // The first hundred publishes time out.
        "{ start_workload = {} }",
        "{ run = '6s' }",
        start,
        publish,
    ];
    let (_, findings) = run_expecting("nothing", &top, &steps, 10);
    assert!(findings.contains("no replica stores"), "{findings}");
}

#[test]
fn a_stream_that_an_application_created_after_the_backup_may_be_lost() {
    let app = command(
        "cd \"$LIFEBOAT_WORK\"; if [ -e b ] && mkdir once; then writer LATE; else writer KEYS; fi",
    );
    let top = format!("workload.rate = 0\napp = [{{ name = 'a', command = {app} }}]");
    let before = [WAIT, BACK_UP, STOP, START, WAIT, STOP];
    let (run, _) = drill(&top, [&before, &[START, WAIT]], RESTORE, 0);
    assert!(run["coverage"].to_string().contains("stream LATE"), "{run}");
}

const RESTORE_ONE: &str = "lifeboat restore stream \"$LIFEBOAT_WORK/b/O\"";
const ORDERS: &str = "name = 'O', subjects = ['o.>']";
const ARCHIVE: &str = "config = { max_msgs = 20 } }, { name = 'A', sources = ['O']";

#[rstest]
#[case::archive_restored(ARCHIVE, "true", 0, "")]
#[case::archive_created_again(ARCHIVE, "tool recreate A", 10, "that it had copied")]
#[case::consumer_left(
    ARCHIVE,
    "tool add-consumer O check",
    11,
    "consumer check of O: not checked"
)]
#[case::full_stream_purged(
    "config = { max_bytes = 15000 }",
    "tool purge O",
    10,
    "no replica stores"
)]
fn messages_that_a_limit_removes_later_are_checked(
    #[case] fields: &str,
    #[case] mistake: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let top =
        format!("workload = {{ rate = 0, size = '64B' }}\nstream = [{{ {ORDERS}, {fields} }}]");
    let publish = "{ publish = { stream = 'O', messages = 10 } }";
    // The copy has to keep up, and a poll has to see it.
    let mut before = [publish, "{ run = '200ms' }"].repeat(6);
    before.extend(["{ run = '1s' }", BACK_UP]);
    let after = ["{ publish = { stream = 'O', messages = 200 } }"];
    let restore = format!("{RESTORE} && {mistake}");
    let (_, findings) = drill(&top, [&before, &after], &restore, code);
    assert!(findings.contains(cause), "{findings}");
}

#[rstest]
#[case::deleted("tool delete SIDE", 0, "")]
#[case::forgotten(
    "true",
    11,
    "stream SIDE: not checked: whether it should have come back"
)]
fn a_stream_of_a_script_does_not_vanish_unnoticed(
    #[case] script: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let top = format!("stream = [{{ {ORDERS} }}]");
    let create = command(&format!("tool add-stream O SIDE && {script}"));
    let create = format!("{{ exec = {{ command = {create} }} }}");
    let before = [&*create, "{ run = '500ms' }", BACK_UP];
    let (_, findings) = drill(&top, [&before, &["{ run = '500ms' }"]], RESTORE_ONE, code);
    assert!(findings.contains(cause), "{findings}");
}

#[rstest]
#[case::restored(RESTORE, 11, "stream SIDE: not checked: everything")]
#[case::forgotten(
    RESTORE_ONE,
    11,
    "stream SIDE: not checked: whether it should have come back"
)]
fn a_stream_that_a_runbook_deletes_has_to_come_back(
    #[case] restore: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let exec = |text| format!("{{ exec = {{ command = {} }} }}", command(text));
    let [create, delete, restore] = [
        "tool add-stream O SIDE",
        "tool delete O && tool delete SIDE",
        restore,
    ]
    .map(exec);
    let pause = "{ run = '500ms' }";
    let steps = [&create, pause, BACK_UP, &delete, &restore, pause];
    let (_, findings) = run(&format!("stream = [{{ {ORDERS} }}]"), &steps, code);
    assert!(findings.contains(cause), "{findings}");
}

#[rstest]
#[case::right("", "true", 0, "")]
#[case::skipped_and_purged("", "tool advance-consumer O c", 10, "passed 9 messages")]
#[case::drained_and_evicted(", config.max_msgs = 60", "tool drain O c", 11, "a script took them")]
fn a_skipped_backlog_is_found_after_the_stream_has_removed_it(
    #[case] fields: &str,
    #[case] mistake: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let top = format!("workload.rate = 0\nstream = [{{ {ORDERS}, consumers = ['c']{fields} }}]");
    let publish = "{ publish = { stream = 'O', messages = 10 } }";
    let (pause, stop) = ("{ run = '500ms' }", "{ stop_workload = {} }");
    let before = [publish, publish, pause, stop, publish, BACK_UP];
    let removal = match fields {
        "" => "{ purge = { stream = 'O' } }",
        _ => "{ publish = { stream = 'O', messages = 50 } }",
    };
    let after = [
        "{ start_workload = {} }",
        publish,
        "{ run = '2s' }",
        removal,
        publish,
    ];
    let restore = format!("{RESTORE} && {mistake}");
    let (_, findings) = drill(&top, [&before, &after], &restore, code);
    assert!(findings.contains(cause), "{findings}");
}

#[rstest]
#[case::wrong_subjects(
    r#"tool update-stream O '{"subjects": ["x"]}'; sleep 6; tool update-stream O '{"subjects": ["o.>"]}'"#
)]
#[case::paused_consumer("tool pause O c 6")]
fn the_recovery_lasts_until_the_workload_works(#[case] mistake: &str) {
    let top = format!(
        "workload.rate = 50\nexpect.recovery_time = '5s'\nstream = [{{ {ORDERS}, consumers = ['c'] }}]"
    );
    let steps: [&[&str]; 2] = [&["{ run = '500ms' }", BACK_UP], &["{ run = '500ms' }"]];
    let (_, findings) = drill(&top, steps, &format!("{RESTORE} && {mistake}"), 10);
    assert!(findings.contains("the limit is 5s"), "{findings}");
}

#[rstest]
#[case::one(&[], 0)]
#[case::two(&["{ exec = { command = 'lifeboat backup account \"$LIFEBOAT_WORK/newer\"' } }"], 11)]
fn a_restore_without_a_name_is_checked_only_if_there_is_one_backup(
    #[case] more: &[&str],
    #[case] code: i32,
) {
    let backup = BACK_UP.replace(", backup = 'b'", "");
    let before = [&["{ run = '300ms' }", &backup, "{ run = '300ms' }"], more].concat();
    let top = format!("workload.rate = 50\nstream = [{{ {ORDERS} }}]");
    let (_, findings) = drill(&top, [&before, &["{ run = '300ms' }"]], RESTORE, code);
    assert_eq!(
        findings.contains("it has several"),
        code == 11,
        "{findings}"
    );
}

#[rstest]
#[case::right("--if-exists replace", 0, "")]
#[case::skipped("--if-exists skip", 10, "stream O: no replica stores")]
#[case::forgotten("--if-exists replace --include P", 10, "stream O: no replica stores")]
fn a_restore_has_to_undo_a_purge(#[case] options: &str, #[case] code: i32, #[case] cause: &str) {
    let restore = format!("{{ exec = {{ command = '{RESTORE} {options}', restores = 'b' }} }}");
    let (_, findings) = run(
        &format!(
            "workload.rate = 50\nstream = [{{ {ORDERS} }}, {{ name = 'P', subjects = ['p.>'] }}]"
        ),
        &[
            "{ run = '300ms' }",
            BACK_UP,
            "{ purge = { stream = 'O' } }",
            &restore,
        ],
        code,
    );
    assert!(findings.contains(cause), "{findings}");
}

#[test]
fn a_restore_that_changes_nothing_proves_nothing() {
    let top = format!("workload.rate = 50\nstream = [{{ {ORDERS} }}]");
    let restore = "{ exec = { command = 'true', restores = 'b' } }";
    let (_, findings) = run(&top, &["{ run = '300ms' }", BACK_UP, restore], 11);
    assert!(findings.contains("changed no stream"), "{findings}");
}

#[rstest]
#[case::right("skip", 0)]
#[case::healthy_stream_replaced("replace", 10)]
fn what_a_runbook_rolls_back_without_need_is_destroyed(#[case] action: &str, #[case] code: i32) {
    let top = format!(
        "workload.rate = 50\nexpect.max_destroyed = 0\nstream = [{{ {ORDERS} }}, {{ name = 'P', subjects = ['p.>'] }}]"
    );
    let restore =
        format!("{{ exec = {{ command = '{RESTORE} --if-exists {action}', restores = 'b' }} }}");
    let loss = "{ stop_workload = {} }, { delete_stream = { stream = 'O' } }";
    let steps = [
        "{ run = '300ms' }",
        BACK_UP,
        "{ run = '300ms' }",
        loss,
        &restore,
    ];
    let (_, findings) = run(&top, &steps, code);
    assert_eq!(
        findings.contains("the recovery destroyed"),
        code == 10,
        "{findings}"
    );
}
