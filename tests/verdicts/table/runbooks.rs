//! Scripts back up and restore an account that is in use.

use crate::verdicts::case::{BACK_UP, Case, RESTORE};

const SETUP: &str = "
cluster.nodes = 1
workload = { rate = 50, size = '64B' }
stream = [
  { name = 'ORDERS', subjects = ['orders.>'], consumers = ['billing'], idle_consumers = ['audit'] },
  { name = 'JOBS', subjects = ['jobs.>'], consumers = ['worker'], config.retention = 'workqueue' },
  { name = 'KV_settings', subjects = ['$KV.settings.>'], keys = 10, config.max_msgs_per_subject = 1 },
]
expect.lost = 'after-backup'
expect.min_acknowledged = 1";

const DISK_LOST: &[&str] = &["kill_all = { wipe = true }", "start_all = {}"];
const DELETE_BUCKET: &str = "delete_stream = { stream = 'KV_settings' }";
const DELETED: &[&str] = &["delete_stream = { stream = 'ORDERS' }", DELETE_BUCKET];

/// Makes the backup `old`, runs the first script, destroys, and runs the second script.
fn runbook(backup: &str, disaster: &[&str], recovery: &str) -> Case {
    Case::new(SETUP)
        .script("backup.sh", backup)
        .script("recover.sh", recovery)
        .exec("lifeboat backup account \"$LIFEBOAT_WORK/old\"")
        .run("500ms")
        .back_up("./backup.sh")
        .run("500ms")
        .steps(disaster)
        .restore("./recover.sh")
        .run("500ms")
}

// Right runbooks.
table! {
    #[quick]
    disk_lost:
        runbook(BACK_UP, DISK_LOST, RESTORE)
        => passes().without_findings().loses_within(1..);
    streams_deleted:
        runbook(BACK_UP, DELETED, &format!("{RESTORE} --if-exists skip"))
        => passes().without_findings().loses_within(1..);
    replaced_under_load:
        runbook(BACK_UP, &[], &format!("{RESTORE} --if-exists replace")).may_destroy()
        => passes().without_findings().loses_within(1..);
    stream_that_was_deleted_before_the_backup_stays_deleted:
        Case::new(SETUP).run("500ms").step(DELETE_BUCKET).back_up(BACK_UP).lose_disks().restore(RESTORE).run("500ms")
        => passes().without_findings();
}

// Wrong runbooks.
table! {
    rejected_flag:
        runbook(BACK_UP, DELETED, "lifeboat restore account --backup b")
        => fails().because("it exited with 2: ");
    prompt_without_a_terminal:
        runbook(BACK_UP, DELETED, "echo 'Really?'; read -r answer")
        => fails().because("it exited with 1: Really?");
    only_regular_files_are_restored:
        runbook(BACK_UP, DISK_LOST, r#"for b in "$LIFEBOAT_WORK"/b/*; do if [ -f "$b" ]; then lifeboat restore stream "$b"; fi; done"#)
        => fails().because("stream ORDERS: it no longer exists, according to the servers; the runbook had to restore it from backup `b`");
    buckets_are_not_listed:
        runbook(&format!("{BACK_UP} --exclude 'KV_*'"), DELETED, &format!("{RESTORE} --if-exists skip"))
        => fails().because("stream KV_settings: it no longer exists");
    #[quick]
    failed_backup_is_ignored:
        runbook(&format!(r#"cp -R "$LIFEBOAT_WORK/old" "$LIFEBOAT_WORK/b"; {BACK_UP} || true"#), DISK_LOST, RESTORE)
        => fails().because("from before backup `b` began");
    consumers_are_not_saved:
        runbook(&format!("{BACK_UP} --no-consumers"), DISK_LOST, RESTORE)
        => fails().because("consumer audit of ORDERS: it no longer exists");
    messages_of_a_recreated_stream_are_destroyed:
        Case::new(&format!("{SETUP}\nexpect.max_destroyed = 9"))
            .run("500ms")
            .back_up(&format!("lifeboat config save $LIFEBOAT_WORK/c && {BACK_UP}"))
            .lose_disks()
            .exec("lifeboat config apply $LIFEBOAT_WORK/c")
            .publish("ORDERS", 10)
            .restore(&format!("{RESTORE} --if-exists replace"))
            .run("500ms")
        => fails().because("destroyed: ");
}
