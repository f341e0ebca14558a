//! Mistakes of runbooks that leave no trace at the end, because later writes and limits remove the same messages.

use crate::verdicts::case::{BACK_UP, Case, RESTORE};

const RESTORE_ORDERS: &str = "lifeboat restore stream \"$LIFEBOAT_WORK/b/O\"";
const ORDERS: &str = "stream = [{ name = 'O', subjects = ['o.>'] }]";
pub(super) const TWO_STREAMS: &str =
    "stream = [{ name = 'O', subjects = ['o.>'] }, { name = 'P', subjects = ['p.>'] }]";

/// A drill on one node that may lose what follows a backup, and has to check everything. `setup` has more lines.
pub(super) fn strict(setup: &[&str]) -> Case {
    Case::new(&format!(
        "cluster.nodes = 1\nexpect.lost = 'after-backup'\nexpect.unchecked = 'nothing'\nexpect.min_acknowledged = 1\n{}",
        setup.join("\n")
    ))
}

const WAIT_APP: &str = "wait_app = { app = 'a', published = 20 }";
const STOP_APP: &str = "stop_app = { app = 'a' }";
const START_APP: &str = "start_app = { app = 'a' }";

/// An application keeps replacing three keys. The values after the backup are rolled back, not replaced.
fn rewritten_keys(mistake: &str) -> Case {
    strict(&[
        "workload.rate = 0",
        "app = [{ name = 'a', command = 'exec writer KEYS' }]",
    ])
    .step(WAIT_APP)
    .back_up(BACK_UP)
    .run("300ms")
    .steps(&[WAIT_APP, STOP_APP])
    .lose_disks()
    .restore(&format!("{RESTORE} && {mistake}"))
    .steps(&[START_APP, WAIT_APP])
    .run("1s")
}

/// An application that writes to the stream `LATE` only in its first life after the backup.
const LATE_WRITER: &str = r#"app = [{ name = 'a', command = 'cd "$LIFEBOAT_WORK"; if [ -e b ] && mkdir once; then exec writer LATE; else exec writer KEYS; fi' }]"#;

const BUSY_BUCKET: &str = "
cluster.nodes = 1
workload.rate = 100
stream = [{ name = 'O', subjects = ['o.>'], keys = 20, config.max_msgs_per_subject = 1 }]
expect = { lost = 'nothing', unchecked = 'nothing', min_acknowledged = 1 }";

table! {
    keys_are_restored:
        rewritten_keys("true")
        => passes().loses_within(4..);
    #[quick]
    keys_are_purged:
        rewritten_keys("tool purge KEYS")
        => fails().because("stream KEYS lacks 3 acknowledged messages").loses_within(4..);
    key_is_overwritten:
        rewritten_keys("tool publish KEYS KEYS.1")
        => is_inconclusive().because("saw no publish of 1 message").loses_within(4..);
    publishes_of_a_long_outage_hide_no_rollback:
        Case::new(BUSY_BUCKET)
            .step("stop_workload = {}")
            .publish("O", 30)
            .steps(&["kill_all = {}", "copy_disk = { node = 'n1', as = 'old' }", "start_all = {}"])
            .publish("O", 30)
            .steps(&["kill_all = {}", "roll_back = { node = 'n1', to = 'old' }", "start_workload = {}"])
            // The first hundred publishes time out.
            .run("6s")
            .step("start_all = {}")
            .publish("O", 30)
        => fails().because("no replica stores");
    stream_that_an_application_created_after_the_backup_may_be_lost:
        strict(&["workload.rate = 0", LATE_WRITER])
            .step(WAIT_APP)
            .back_up(BACK_UP)
            .steps(&[STOP_APP, START_APP, WAIT_APP, STOP_APP])
            .lose_disks()
            .restore(RESTORE)
            .steps(&[START_APP, WAIT_APP])
        => passes().covers("stream LATE");
}

const ARCHIVED: &str = "stream = [{ name = 'O', subjects = ['o.>'], config.max_msgs = 20 }, { name = 'A', sources = ['O'] }]";
const SMALL: &str = "stream = [{ name = 'O', subjects = ['o.>'], config.max_bytes = 15000 }]";

/// After the restore, new messages evict all that the backup had.
fn evicted_later(streams: &str, mistake: &str) -> Case {
    let mut case = strict(&["workload = { rate = 0, size = '64B' }", streams]);
    // The copy has to keep up, and a poll has to see it.
    for _ in 0..6 {
        case = case.publish("O", 10).run("200ms");
    }
    case.run("1s")
        .back_up(BACK_UP)
        .lose_disks()
        .restore(&format!("{RESTORE} && {mistake}"))
        .publish("O", 200)
}

table! {
    archive_is_restored:
        evicted_later(ARCHIVED, "true")
        => passes();
    #[quick]
    archive_is_created_again:
        evicted_later(ARCHIVED, "tool recreate A")
        => fails().because("that it had copied");
    consumer_of_a_script_is_left:
        evicted_later(ARCHIVED, "tool add-consumer O check")
        => is_inconclusive().because("consumer check of O: not checked");
    full_stream_is_purged:
        evicted_later(SMALL, "tool purge O")
        => fails().because("no replica stores");
}

/// A script creates the stream `SIDE` before the backup, and then runs another command.
fn side_stream(command: &str) -> Case {
    strict(&[ORDERS])
        .exec(&format!("tool add-stream O SIDE && {command}"))
        .run("500ms")
        .back_up(BACK_UP)
}

const SIDE_IS_GONE: &str = "stream SIDE: not checked: whether it should have come back";

// The stream of a script does not vanish unnoticed.
table! {
    side_stream_is_deleted_before_the_backup:
        side_stream("tool delete SIDE").lose_disks().restore(RESTORE_ORDERS).run("500ms")
        => passes();
    side_stream_is_lost_and_forgotten:
        side_stream("true").lose_disks().restore(RESTORE_ORDERS).run("500ms")
        => is_inconclusive().because(SIDE_IS_GONE);
    side_stream_is_deleted_and_restored:
        side_stream("true").exec("tool delete O && tool delete SIDE").exec(RESTORE).run("500ms")
        => is_inconclusive().because("stream SIDE: not checked: everything");
    side_stream_is_deleted_and_forgotten:
        side_stream("true").exec("tool delete O && tool delete SIDE").exec(RESTORE_ORDERS).run("500ms")
        => is_inconclusive().because(SIDE_IS_GONE);
}

const CONSUMED: &str = "stream = [{ name = 'O', subjects = ['o.>'], consumers = ['c'] }]";
const CONSUMED_AND_LIMITED: &str =
    "stream = [{ name = 'O', subjects = ['o.>'], consumers = ['c'], config.max_msgs = 60 }]";
const PURGE: &str = "purge = { stream = 'O' }";

/// The consumer has a backlog of ten messages in the backup. The step `removal` removes them after the restore.
fn backlog(streams: &str, mistake: &str, removal: &str) -> Case {
    strict(&["workload.rate = 0", streams])
        .publish("O", 10)
        .publish("O", 10)
        .run("500ms")
        .step("stop_workload = {}")
        .publish("O", 10)
        .back_up(BACK_UP)
        .lose_disks()
        .restore(&format!("{RESTORE} && {mistake}"))
        .step("start_workload = {}")
        .publish("O", 10)
        .run("2s")
        .step(removal)
        .publish("O", 10)
}

table! {
    backlog_is_delivered_and_purged:
        backlog(CONSUMED, "true", PURGE)
        => passes();
    backlog_is_skipped_and_purged:
        backlog(CONSUMED, "tool advance-consumer O c", PURGE)
        => fails().because("passed 9 messages");
    backlog_is_drained_and_evicted:
        backlog(CONSUMED_AND_LIMITED, "tool drain O c", "publish = { stream = 'O', messages = 50 }")
        => is_inconclusive().because("a script took them");
}

/// The restore is quick, but the mistake keeps the workload from working for longer than the limit.
fn slow_recovery(mistake: &str) -> Case {
    strict(&[
        "workload.rate = 50",
        "expect.recovery_time = '5s'",
        CONSUMED,
    ])
    .run("500ms")
    .back_up(BACK_UP)
    .lose_disks()
    .restore(&format!("{RESTORE} && {mistake}"))
    .run("500ms")
}

table! {
    recovery_lasts_while_the_subjects_are_wrong:
        slow_recovery(r#"tool update-stream O '{"subjects": ["x"]}'; sleep 6; tool update-stream O '{"subjects": ["o.>"]}'"#)
        => fails().because("the limit is 5s");
    recovery_lasts_while_a_consumer_is_paused:
        slow_recovery("tool pause O c 6")
        => fails().because("the limit is 5s");
}

/// The scenario does not say which command is a backup or a restore.
fn unnamed_restore(later_steps: &[&str]) -> Case {
    strict(&["workload.rate = 50", ORDERS])
        .run("300ms")
        .exec(BACK_UP)
        .run("300ms")
        .steps(later_steps)
        .lose_disks()
        .exec(RESTORE)
        .run("300ms")
}

/// `O` is purged after the backup, and restored with these options.
fn purged(options: &str) -> Case {
    strict(&["workload.rate = 50", TWO_STREAMS])
        .run("300ms")
        .back_up(BACK_UP)
        .step(PURGE)
        .restore(&format!("{RESTORE} {options}"))
}

/// Only `O` is lost. The restore has these options, and must destroy nothing.
fn partial_loss(options: &str) -> Case {
    strict(&[
        "workload.rate = 50",
        "expect.max_destroyed = 0",
        TWO_STREAMS,
    ])
    .run("300ms")
    .back_up(BACK_UP)
    .run("300ms")
    .steps(&["stop_workload = {}", "delete_stream = { stream = 'O' }"])
    .restore(&format!("{RESTORE} {options}"))
}

table! {
    unnamed_restore_of_the_only_backup:
        unnamed_restore(&[])
        => passes().without_findings();
    unnamed_restore_of_one_of_two_backups:
        unnamed_restore(&["exec = { command = 'lifeboat backup account $LIFEBOAT_WORK/newer' }"])
        => is_inconclusive().because("it has several");
    purge_is_undone:
        purged("--if-exists replace").may_destroy()
        => passes();
    purged_stream_is_skipped:
        purged("--if-exists skip")
        => fails().because("stream O: no replica stores");
    purged_stream_is_forgotten:
        purged("--if-exists replace --include P")
        => fails().because("stream O: the runbook did not restore O").because("Evidence: no replica stores");
    restore_that_changes_nothing_proves_nothing:
        strict(&["workload.rate = 50", ORDERS]).run("300ms").back_up(BACK_UP).restore("true")
        => is_inconclusive().because("changed no stream");
    healthy_stream_is_kept:
        partial_loss("--if-exists skip")
        => passes().without_findings();
    healthy_stream_is_rolled_back:
        partial_loss("--if-exists replace")
        => fails().because("the recovery destroyed");
}
