//! Steps and an outside client change the account of a lab, after 100 messages to `ORDERS`.

use crate::verdicts::case::Case;
use crate::verdicts::lab::Action::{
    self, Acknowledge, Api, Consumer, Drained, Peek, Program, Publish, Recreate, Step, Update,
};

/// More fields of the stream `ORDERS`, and tables after it.
const PLAIN: &str = "consumers = ['billing']\nidle_consumers = ['audit']";
const QUEUE: &str = "consumers = ['billing']\nconfig = { retention = 'workqueue' }";
const SOURCED: &str = "[[stream]]\nname = 'ALL'\nsources = ['ORDERS']\nconsumers = ['report']";
const MIRRORED: &str = "[[stream]]\nname = 'COPY'\nmirror = 'ORDERS'\nidle_consumers = ['report']";
const REPLICATED: &str = "replicas = 3\nconsumers = ['billing']\nidle_consumers = ['audit']";

const PUBLISH: Action = Step("publish = { stream = 'ORDERS', messages = 100 }");
const BACK_UP: Action = Step("backup = { stream = 'ORDERS', as = 'b' }");
const DELETE: Action = Step("delete_stream = { stream = 'ORDERS' }");
const RESTORE: Action = Step("restore = { backup = 'b' }");
const LIMIT: Action = Step("update = { stream = 'ORDERS', config = { max_msgs = 5000 } }");
const CREATE: Action = Api(
    "STREAM.CREATE.ORDERS",
    r#"{ "name": "ORDERS", "subjects": ["orders.>", "returns.>"] }"#,
);
const MISTYPE: Action = Update("ORDERS", r#"{ "subjects": ["order.>", "returns.>"] }"#);
const SAVE: Action = Program("backup stream ORDERS saved");
const DROP: Action = Api("STREAM.DELETE.ORDERS", "");
const RETURN: Action = Program("restore stream saved");
const DELETE_AUDIT: Action = Api("CONSUMER.DELETE.ORDERS.audit", "");

/// A lab in which nothing may be lost.
fn lab(stream: &str, actions: &[Action]) -> Case {
    lab_that_may_lose("nothing", stream, actions)
}

/// A lab in which what follows a backup may be lost.
fn lab_with_backup(actions: &[Action]) -> Case {
    lab_that_may_lose("after-backup", "consumers = ['billing']", actions)
}

fn lab_that_may_lose(lost: &str, stream: &str, actions: &[Action]) -> Case {
    let nodes = if stream == REPLICATED { 3 } else { 1 };
    let setup = format!(
        "cluster.nodes = {nodes}\nworkload = {{ rate = 0, size = '64B' }}\nexpect.lost = '{lost}'\n\
         [[stream]]\nname = 'ORDERS'\nsubjects = ['orders.>', 'returns.>']\n{stream}"
    );
    Case::in_lab(&setup, [&[PUBLISH], actions].concat())
}

// Wrong recoveries.
table! {
    #[quick]
    mistyped_subject:
        lab(PLAIN, &[MISTYPE])
        => fails().with_kinds(&["misconfigured"]);
    forgotten_subject:
        lab(PLAIN, &[Update("ORDERS", r#"{ "subjects": ["orders.>"] }"#)])
        => fails().with_kinds(&["misconfigured"]);
    messages_expire:
        lab(PLAIN, &[Update("ORDERS", r#"{ "max_age": 3600000000000 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    message_limit:
        lab(PLAIN, &[Update("ORDERS", r#"{ "max_msgs": 100, "discard": "new" }"#)])
        => fails().with_kinds(&["misconfigured"]);
    small_messages_only:
        lab(PLAIN, &[Update("ORDERS", r#"{ "max_msg_size": 30 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    short_duplicate_window:
        lab(PLAIN, &[Update("ORDERS", r#"{ "duplicate_window": 1000000000 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    sealed:
        lab(PLAIN, &[Update("ORDERS", r#"{ "sealed": true }"#)])
        => fails().with_kinds(&["misconfigured"]);
    update_undone:
        lab(PLAIN, &[LIMIT, Update("ORDERS", r#"{ "max_msgs": -1 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    mistake_restored:
        lab(PLAIN, &[Drained, MISTYPE, BACK_UP, DELETE, RESTORE])
        => fails().with_kinds(&["misconfigured"]);
    source_removed:
        lab(SOURCED, &[Step("wait_replicas = { stream = 'ALL' }"), Update("ALL", r#"{ "sources": null }"#)])
        => fails().with_kinds(&["misconfigured"]);
    idle_consumer_deleted:
        lab(PLAIN, &[DELETE_AUDIT])
        => fails().with_kinds(&["consumer-missing"]);
    active_consumer_deleted:
        lab(PLAIN, &[Api("CONSUMER.DELETE.ORDERS.billing", "")])
        => fails().with_kinds(&["consumer-missing"]);
    replicated_consumer_deleted:
        lab(REPLICATED, &[DELETE_AUDIT])
        => fails().with_kinds(&["consumer-missing"]);
    #[quick]
    backlog_skipped:
        lab(PLAIN, &[Consumer("audit", r#"{ "deliver_policy": "new" }"#)])
        => fails().with_kinds(&["position"]);
    first_message_skipped:
        lab(PLAIN, &[Consumer("audit", r#"{ "deliver_policy": "by_start_sequence", "opt_start_seq": 2 }"#)])
        => fails().with_kinds(&["position"]);
    backlog_consumed_as_a_test:
        lab(PLAIN, &[Acknowledge])
        => fails().with_kinds(&["position"]);
    consumer_filtered:
        lab(PLAIN, &[Consumer("audit", r#"{ "filter_subject": "returns.>" }"#)])
        => fails().with_kinds(&["misconfigured"]);
    consumer_gives_up:
        lab(PLAIN, &[Consumer("audit", r#"{ "max_deliver": 1 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    consumer_in_memory:
        lab(PLAIN, &[Consumer("audit", r#"{ "mem_storage": true }"#)])
        => fails().with_kinds(&["misconfigured"]);
    consumer_with_one_replica:
        lab(REPLICATED, &[Consumer("audit", r#"{ "num_replicas": 1 }"#)])
        => fails().with_kinds(&["misconfigured"]);
    active_consumer_starts_again:
        lab(PLAIN, &[Drained, Consumer("billing", "{}")])
        => fails().with_kinds(&["redelivered"]);
    stream_deleted:
        lab(PLAIN, &[DROP])
        => fails().with_kinds(&["lost-suffix", "replica-count"]);
    stream_created_empty:
        lab(PLAIN, &[DROP, CREATE])
        => fails().with_kinds(&["consumer-missing", "lost-suffix"]);
    #[quick]
    stream_purged:
        lab(PLAIN, &[Drained, Api("STREAM.PURGE.ORDERS", r#"{ "keep": 10 }"#)])
        => fails().with_kinds(&["lost-prefix"]);
    deleted_stream_returns:
        lab(PLAIN, &[DELETE, CREATE])
        => fails().with_kinds(&["unexpected"]);
    queue_starts_again:
        lab(QUEUE, &[Drained, Recreate, PUBLISH])
        => fails().with_kinds(&["sequence-reused"]);
    quiet_queue_starts_again:
        lab(QUEUE, &[Drained, Recreate])
        => fails().with_kinds(&["sequence-reused"]);
    outside_restore_loses_messages:
        lab(PLAIN, &[Drained, SAVE, PUBLISH, DROP, RETURN])
        => fails().with_kinds(&["lost-suffix"]);
    outside_backup_is_not_restored:
        lab_with_backup(&[Drained, SAVE, Recreate])
        => fails().with_kinds(&["lost-suffix"]);
    expected_change_omitted:
        lab("expect = { subjects = ['orders.>'] }", &[])
        => fails().with_kinds(&["misconfigured"]);
    expected_deletion_omitted:
        lab("idle_consumers = ['audit']\nexpect = { deleted_consumers = ['audit'] }", &[])
        => fails().with_kinds(&["unexpected"]);
}

// Right recoveries.
table! {
    #[quick]
    untouched:
        lab(PLAIN, &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    replicated:
        lab(REPLICATED, &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    mistake_corrected:
        lab(PLAIN, &[MISTYPE, Update("ORDERS", r#"{ "subjects": ["returns.>", "orders.>"] }"#)])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    idle_consumer_created_again:
        lab(PLAIN, &[Consumer("audit", "{}")])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    active_consumer_resumed:
        lab(PLAIN, &[Drained, Consumer("billing", r#"{ "deliver_policy": "by_start_sequence", "opt_start_seq": 101 }"#), PUBLISH])
        => passes().with_kinds(&[]).acknowledges(200).loses(0).has_foreign_messages(0).probes(3);
    backlog_inspected:
        lab(PLAIN, &[Peek])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    scratch_stream_left:
        lab(PLAIN, &[Api("STREAM.CREATE.SCRATCH", r#"{ "name": "SCRATCH" }"#)])
        => passes().with_kinds(&["undeclared"]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    #[quick]
    restored_from_outside:
        lab(PLAIN, &[Drained, SAVE, DROP, RETURN, PUBLISH])
        => passes().with_kinds(&[]).acknowledges(200).loses(0).has_foreign_messages(0).probes(3);
    restore_undoes_an_update:
        lab(PLAIN, &[Drained, BACK_UP, LIMIT, DELETE, RESTORE])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    updated_by_a_step:
        lab(PLAIN, &[LIMIT])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    sealed_by_a_step:
        lab(PLAIN, &[Step("update = { stream = 'ORDERS', config = { sealed = true } }")])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(1);
    deleted_by_a_step:
        lab(PLAIN, &[DELETE, Step("kill_all = {}"), Step("start_all = {}")])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(0);
    expected_change:
        lab("expect = { subjects = ['orders.>'], config = { max_msgs = 50 } }", &[Update("ORDERS", r#"{ "subjects": ["orders.>"], "max_msgs": 50 }"#)])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(1);
    expected_deletion:
        lab("expect = { exists = false }", &[DROP])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(0);
    expected_consumer_deletion:
        lab("idle_consumers = ['audit']\nexpect = { deleted_consumers = ['audit'] }", &[DELETE_AUDIT])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(1);
    full_stream:
        lab("config = { max_msgs = 100, discard = 'new' }", &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(0);
    probe_evicts_a_message:
        lab("config = { max_msgs = 100 }", &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(1);
    probe_would_replace_a_message:
        lab("expect = { subjects = ['orders.load'], config = { max_msgs_per_subject = 5 } }", &[Update("ORDERS", r#"{ "subjects": ["orders.load"], "max_msgs_per_subject": 5 }"#)])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(0);
    application_publishes:
        lab(REPLICATED, &[Publish(3), PUBLISH])
        => passes().with_kinds(&[]).acknowledges(200).loses(0).has_foreign_messages(3).probes(3);
    #[quick]
    application_publishes_to_a_mirrored_stream:
        lab(MIRRORED, &[Publish(2)])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(2).probes(3);
    mirror_outlives_a_deleted_stream:
        lab(MIRRORED, &[Step("wait_replicas = { stream = 'COPY' }"), DELETE])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(0);
    work_queue:
        lab(QUEUE, &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(2);
    in_memory:
        lab("consumers = ['billing']\nconfig = { storage = 'memory' }", &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(2);
    mirrored:
        lab(MIRRORED, &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
    sourced:
        lab(SOURCED, &[])
        => passes().with_kinds(&[]).acknowledges(100).loses(0).has_foreign_messages(0).probes(3);
}

// A restore by another program may lose what followed its backup.
table! {
    restore_after_a_deletion:
        lab_with_backup(&[SAVE, PUBLISH, DROP, RETURN, PUBLISH])
        => passes().loses(100).measures_the_recovery();
    restore_in_place:
        lab_with_backup(&[SAVE, PUBLISH, Program("restore stream saved --if-exists replace"), PUBLISH])
        => passes().loses(100).measures_the_recovery();
    restore_of_the_older_backup:
        lab_with_backup(&[SAVE, PUBLISH, Program("backup stream ORDERS newer"), DROP, RETURN, PUBLISH])
        => passes().loses(100).measures_the_recovery();
}
