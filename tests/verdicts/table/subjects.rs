//! Steps with subjects and headers, and consumers whose filters change.

use crate::verdicts::case::Case;

/// One node with the stream `O`, to which only steps publish. `fields` can also begin further streams.
fn orders(fields: &str) -> Case {
    Case::new(&format!(
        "cluster.nodes = 1\nworkload.rate = 0\nexpect = {{ lost = 'nothing', min_acknowledged = 1 }}\n\
         [[stream]]\nname = 'O'\nsubjects = ['o.>']\n{fields}"
    ))
}

const FILTERED: &str = "consumers = [{ name = 'c', filter_subject = 'o.a' }]";
const QUEUE_WITH_SOURCE: &str = "config.retention = 'workqueue'\nconsumers = [{ name = 'c', filter_subject = 'o.a' }]\n\
                                 [[stream]]\nname = 'COPY'\nsources = [{ name = 'O', filter_subject = 'o.b' }]";
const PUBLISH: &str = "publish = { stream = 'O', subject = 'o.*', messages = 30 }";
const REFILTER: &str =
    "update_consumer = { stream = 'O', consumer = 'c', config.filter_subject = 'o.b' }";

/// A script gives the consumer a filter for a while, so that the final configuration shows nothing.
fn secret_filter(filter: &str) -> Case {
    let set = |filter| format!(r#"tool update-consumer O c '{{"filter_subject": "{filter}"}}'"#);
    orders(FILTERED)
        .steps(&[PUBLISH, REFILTER])
        .exec(&set(filter))
        .step(PUBLISH)
        .run("2s")
        .exec(&set("o.b"))
        .step(PUBLISH)
}

table! {
    #[quick]
    filters_change_and_the_consumer_is_created_again:
        orders(FILTERED).steps(&[
            PUBLISH, REFILTER, PUBLISH, "run = '700ms'",
            "delete_consumer = { stream = 'O', consumer = 'c' }",
            "create_consumer = { stream = 'O', consumer = 'c', config.filter_subject = 'o.*' }",
        ])
        => passes().acknowledges(60);
    filter_changes_after_a_restart:
        orders(FILTERED).steps(&["stop = 'n1'", "start = 'n1'", REFILTER, PUBLISH])
        => passes();
    consumer_delivers_more_than_its_new_filter:
        secret_filter("o.*")
        => fails().only_because("it delivered 20 messages outside its filters");
    consumer_returns_to_its_old_filter:
        secret_filter("o.a")
        => fails().because("it delivered 10 messages outside its filters").because("it never received");
    source_takes_one_subject_of_a_queue:
        orders(QUEUE_WITH_SOURCE).step(PUBLISH)
        => passes().loses(0);
    queue_loses_the_subject_that_nothing_takes:
        orders(QUEUE_WITH_SOURCE).step(PUBLISH).run("2s").exec("tool purge O")
        => fails().loses(10);
    #[quick]
    headers_remove_and_reject_messages:
        orders("config = { allow_rollup_hdrs = true, allow_msg_ttl = true }").steps(&[
            PUBLISH,
            "publish = { stream = 'O', messages = 1, headers.Nats-Expected-Last-Sequence = 30 }",
            "publish = { stream = 'O', messages = 1, headers.Nats-Expected-Last-Sequence = 30, fails = true }",
            "publish = { stream = 'O', subject = 'o.a', messages = 1, headers = { Nats-Rollup = 'sub', Tenant = 'x' } }",
            "publish = { stream = 'O', messages = 3, headers.Nats-TTL = '1s' }",
            "purge = { stream = 'O', subject = 'o.b', keep = 4 }",
            "run = '3s'",
        ])
        => passes().and(|run| assert!(run.coverage[0].checked.contains("16 deleted"), "{:?}", run.coverage));
    rollup_is_not_allowed:
        orders("").steps(&[PUBLISH, "publish = { stream = 'O', messages = 1, headers.Nats-Rollup = 'all' }"])
        => fails().only_because("rollup not permitted");
    workload_follows_new_subjects:
        orders("").steps(&[PUBLISH, "update = { stream = 'O', config = { subjects = ['p.>', 'q'], max_age = '1h' } }"]).publish("O", 10)
        => passes().acknowledges(40);
}

const DELETE: &str = "delete_consumer = { stream = 'O', consumer = 'c' }";
const CREATE_LATE: &str =
    "create_consumer = { stream = 'O', consumer = 'late', config.filter_subject = 'o.c' }";

/// A step changes the consumers after the backup.
fn restored_after(change: &str) -> Case {
    orders(FILTERED)
        .steps(&[PUBLISH, "backup = { stream = 'O', as = 'b' }", change])
        .lose_disks()
        .step("restore = { backup = 'b' }")
}

table! {
    restore_undoes_the_deletion_of_a_consumer:
        restored_after(DELETE).step(PUBLISH)
        => passes().covers("consumer c of O");
    restore_undoes_a_new_filter:
        restored_after(REFILTER).step(PUBLISH)
        => passes();
    late_consumer_is_created_again_after_a_restore:
        restored_after(CREATE_LATE).steps(&[CREATE_LATE, PUBLISH])
        => passes();
}
