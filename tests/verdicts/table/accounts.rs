//! Copies of streams, in the same account and in another one.

use crate::verdicts::case::Case;
use crate::verdicts::run::Run;

/// Both accounts use the same subjects, and `ALL` has an upstream in each of them.
const TWO_ACCOUNTS: &str = "
cluster = { nodes = 1, account = 'A', encrypted = true }
workload.rate = 100
expect = { lost = 'after-backup', min_acknowledged = 10 }
stream = [
  { name = 'ORDERS', subjects = ['s.>'], consumers = ['c'] },
  { name = 'BILLS', account = 'B', subjects = ['s.>'], consumers = ['c'] },
  { name = 'COPY', account = 'B', mirror = 'ORDERS' },
  { name = 'ALL', account = 'B', sources = ['ORDERS', 'BILLS'], consumers = [{ name = 'c', max_deliver = 50 }] },
]";

const BACK_UP_SYSTEM: &str = "backup_system = { as = 'b' }";

/// Two accounts lose their server between two steps.
fn lost_server(backup: &str, restore: &str) -> Case {
    Case::new(TWO_ACCOUNTS)
        .publish("ORDERS", 50)
        .publish("BILLS", 50)
        .step(backup)
        .run("300ms")
        .lose_disks()
        .step(restore)
        .publish("ORDERS", 800)
        .run("500ms")
}

const MIRRORED_BUCKET: &str = "
cluster.nodes = 1
expect.lost = 'nothing'
stream = [
  { name = 'KV_FLAGS', subjects = ['$KV.FLAGS.>'], keys = 5, config.max_msgs_per_subject = 1 },
  { name = 'COPY', account = 'B', mirror = 'KV_FLAGS' },
]";

const SOURCED: &str = "
cluster.nodes = 1
workload.rate = 100
expect = { lost = 'after-backup', min_acknowledged = 10 }
stream = [{ name = 'ORDERS', subjects = ['s.>'] }, { name = 'ALL', sources = ['ORDERS'], consumers = ['c'] }]";

fn alters_nothing(run: &Run) {
    assert_eq!(run.altered, 0, "{run}");
}

table! {
    #[quick]
    steps_restore_all_accounts:
        lost_server(BACK_UP_SYSTEM, "restore_system = { backup = 'b' }")
        => passes();
    account_is_left_out:
        lost_server(BACK_UP_SYSTEM, r#"exec = { restores = 'b', command = 'lifeboat restore account "$LIFEBOAT_BACKUP_B/A"' }"#)
        => fails().because("replica-count: stream BILLS");
    copies_are_ahead_of_their_upstream_in_another_account:
        lost_server(
            "exec = { backup = 'b', command = 'lifeboat backup account a && sleep 1 && lifeboat backup account b --context B' }",
            "exec = { restores = 'b', command = 'lifeboat restore account a && sleep 1 && lifeboat restore account b --context B' }",
        )
        => fails().because("mirror-behind: stream COPY").because("mirror-behind: stream ALL");
    bucket_with_few_keys_has_a_mirror:
        Case::new(MIRRORED_BUCKET).publish("KV_FLAGS", 200)
        => passes();
    // A pull outlasts its server by more than a second. Its messages must not count as delivered after the restore.
    deliveries_from_before_a_quick_restore_are_not_altered:
        Case::new(SOURCED)
            .publish("ORDERS", 20)
            .step("backup = { stream = 'ALL', as = 'copy' }")
            .run("200ms")
            .step("backup = { stream = 'ORDERS', as = 'upstream' }")
            .lose_disks()
            .steps(&["restore = { backup = 'upstream' }", "restore = { backup = 'copy' }"])
            .run("1s")
        => passes().and(alters_nothing);
    stream_with_sources_is_purged:
        Case::new(&SOURCED.replace("after-backup", "nothing"))
            .publish("ORDERS", 200)
            .step("purge = { stream = 'ALL', keep = 10 }")
            .run("500ms")
        => passes();
}
