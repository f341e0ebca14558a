//! A failure begins with its cause, and an ordinary right runbook has none.

use super::hidden_losses::strict;
use crate::verdicts::case::{BACK_UP, Case, RESTORE};

const WITH_QUEUE: &str = "stream = [{ name = 'O', subjects = ['o.>'] }, \
                          { name = 'JOBS', subjects = ['j.>'], consumers = ['c'], config.retention = 'workqueue' }]";
const CREATE_QUEUE: &str = "lifeboat config apply jobs.json";
const QUEUE: &str = r#"{ "name": "JOBS", "subjects": ["j.>"], "retention": "workqueue" }"#;

/// Both commands get more options or commands at their end.
fn recovery(streams: &str, backup: &str, restore: &str) -> Case {
    strict(&["workload.rate = 50", "expect.max_destroyed = 0", streams])
        .file("jobs.json", QUEUE)
        .file(
            "archive.json",
            r#"{ "name": "A", "mirror": { "name": "O" } }"#,
        )
        .run("500ms")
        .step("stop_workload = {}")
        .back_up(&format!("{BACK_UP} {backup}"))
        .lose_disks()
        .restore(&format!("{RESTORE} {restore}"))
        .step("start_workload = {}")
        .run("500ms")
}

/// The mirror of a stream with these settings is created again instead of restored.
fn new_mirror(config: &str) -> Case {
    let streams = format!(
        "stream = [{{ name = 'O', subjects = ['o.>'], config = {config} }}, {{ name = 'A', mirror = 'O' }}]"
    );
    recovery(
        &streams,
        "--exclude A",
        "&& lifeboat config apply archive.json",
    )
}

table! {
    queue_is_not_in_the_backup:
        recovery(WITH_QUEUE, "--exclude JOBS", &format!("&& {CREATE_QUEUE}"))
        => fails().begins_with("JOBS is not in the backup");
    queue_is_not_restored:
        recovery(WITH_QUEUE, "", "--exclude JOBS")
        => fails().begins_with("the runbook did not restore JOBS");
    script_purges:
        recovery(WITH_QUEUE, "", "&& tool purge O")
        => fails().begins_with("step 6 purged or deleted messages of O");
    script_sets_a_limit:
        recovery(WITH_QUEUE, "", r#"&& tool update-stream O '{"max_msgs": 5}'"#)
        => fails().begins_with("O has a stricter max_msgs");
    script_sends_test_messages:
        recovery(WITH_QUEUE, "", "&& tool publish O o.test && tool publish JOBS j.test")
        => passes();
    archive_below_the_limit_of_its_upstream_is_created_again:
        new_mirror("{ max_age = '24h' }")
        => is_inconclusive().only_because("O removes messages by max_age; restore A from a backup");
    equal_mirror_is_created_again:
        new_mirror("{}")
        => passes();
    consumer_is_not_awaited_after_a_failed_step:
        Case::new("cluster.nodes = 1\nexpect.lost = 'nothing'\nstream = [{ name = 'O', subjects = ['o.>'], consumers = ['c'] }]")
            .exec("tool pause-consumer O c")
            .publish("O", 100)
            .exec("false")
        => fails().with_kinds(&["step-failed"]).and(|run| assert!(run.to_string().contains("the drill did not wait"), "{run}"));
}
