//! Applications that use nats-py and async-nats work through a recovery.

use serde_json::json;

use crate::verdicts::case::Case;
use crate::verdicts::run::Run;

const WORK: &str = "wait_app = { app = 'shop', published = 60, received = 60 }";
const STOP_APP: &str = "stop_app = { app = 'shop' }";
const START_APP: &str = "start_app = { app = 'shop' }";
const BACK_UP: &str = "backup = { stream = 'ORDERS', as = 'nightly' }";
const RESTORE: &str = "restore = { backup = 'nightly' }";

/// One node, with no other client than the application.
const ALONE: &str = "cluster.nodes = 1\nworkload.rate = 0\nexpect.lost = 'after-backup'";
/// One node, on which the workload runs too.
const BUSY: &str = "cluster.nodes = 1\nexpect.lost = 'nothing'";

/// The stream `ORDERS` and the application `shop`. Lines after `command` are more fields of the application.
fn shop(setup: &str, command: &str, fields: &str) -> Case {
    Case::new(&format!(
        "{setup}\nstream = [{{ name = 'ORDERS', subjects = ['orders.>'] }}]\n\
         [[app]]\nname = 'shop'\ncommand = {}\n{fields}",
        json!(command)
    ))
}

/// A runbook restores the stream without its consumer, and creates that with these fields.
fn consumer_starts(position: &str) -> Case {
    let config = format!(r#"{{ "durable_name": "worker", "ack_policy": "explicit", {position} }}"#);
    let consumer =
        format!(r#"{{ "stream_name": "ORDERS", "name": "worker", "config": {config} }}"#);
    let setup = format!("{ALONE}\nexpect.min_acknowledged = 1");
    shop(&setup, "worker resumes", "within = '12s'")
        .file("worker.json", &consumer)
        .steps(&[WORK, STOP_APP])
        .publish("ORDERS", 20)
        .back_up("lifeboat backup stream ORDERS b --no-consumers")
        .step("delete_stream = { stream = 'ORDERS' }")
        .restore("lifeboat restore stream b && lifeboat config apply worker.json")
        .step(START_APP)
}

fn publishes_but_does_not_consume(run: &Run) {
    let app = &run.apps[0];
    assert!(app.published_again_seconds.is_some(), "{run}");
    assert!(app.consumed_again_seconds.is_none(), "{run}");
}

fn loses_its_own_stream_too(run: &Run) {
    let app = &run.apps[0];
    assert!(app.is_complete, "{run}");
    assert!(app.consumed_again_seconds.is_some(), "{run}");
    let ranges = app.lost_ranges.iter();
    let ranges: Vec<_> = ranges
        .map(|range| (range.stream.as_str(), range.is_allowed))
        .collect();
    assert_eq!(ranges, [("AUDIT", false), ("ORDERS", true)]);
}

fn loses_the_end_of_its_own_stream(run: &Run) {
    let mut ranges = run.apps[0].lost_ranges.iter();
    assert!(ranges.any(|range| range.stream == "AUDIT"), "{run}");
}

table! {
    stops_consuming_after_a_restore:
        shop(ALONE, "worker gives-up", "within = '12s'").steps(&[WORK, BACK_UP, WORK]).lose_disks().step(RESTORE)
        => fails().only_because("app-stalled: app shop").because("consumer worker of ORDERS has").and(publishes_but_does_not_consume);
    consumer_skips_its_backlog:
        consumer_starts(r#""deliver_policy": "new""#)
        => fails().because("undelivered: consumer worker of ORDERS: it has passed");
    consumer_starts_beyond_the_end:
        consumer_starts(r#""deliver_policy": "by_start_sequence", "opt_start_seq": 900000"#)
        => fails().because("is beyond the end of the stream");
    follows_a_failover_and_loses_its_own_stream:
        shop("cluster.nodes = 3\nrecovery_cluster.nodes = 1\nexpect.lost = 'after-backup'", "rust-app", "")
            .steps(&[WORK, BACK_UP, WORK, "kill_all = {}", "fail_over = {}", RESTORE])
        => fails().only_because("app-lost: app shop: stream AUDIT lacks").and(loses_its_own_stream_too);
    #[quick]
    script_restores_a_stream_that_only_the_application_creates:
        shop(ALONE, "rust-app", "")
            .step(WORK)
            .back_up("lifeboat backup account b")
            .steps(&[WORK, STOP_APP])
            .lose_disks()
            .restore("lifeboat restore account b")
            .step(START_APP)
        => passes().and(loses_the_end_of_its_own_stream);
}

/// Ends when a step creates the file `go`.
const EXITING: &str = "worker resumes & until [ -e go ]; do sleep 0.1; done; echo broken; exit 0";
/// Sends a line of HTTP to the server before it works.
const GARBLING: &str = "python3 -c \"import os, socket; socket.create_connection(('127.0.0.1', \
                        os.environ['NATS_URL'].split(':')[-1])).sendall(b'GET /\\n')\"; worker resumes";

// An application that exits or is not recorded does not pass.
table! {
    exits:
        shop(BUSY, EXITING, "").step(WORK).exec("touch go").step("wait_app = { app = 'shop', published = 1000000 }")
        => fails().because("app-exited: app shop: it was not stopped, but ended with exit status: 0");
    does_not_exist:
        shop(BUSY, "no-such-program", "").step(WORK)
        => is_inconclusive().because("no-such-program");
    does_not_connect:
        shop(BUSY, "sleep 600", "within = '1s'").step(WORK)
        => is_inconclusive().because("did not connect to $NATS_URL");
    speaks_another_protocol:
        shop(BUSY, GARBLING, "").steps(&[WORK, WORK])
        => is_inconclusive().because("could not be followed");
}

const DELETES_AN_OBJECT: &str = "import asyncio, os, nats
async def main():
    client = await nats.connect(os.environ['NATS_URL'])
    bucket = await client.jetstream().object_store('files')
    await bucket.put('draft', b'x')
    await bucket.delete('draft')
asyncio.run(main())
";

table! {
    object_that_nats_py_has_deleted_is_not_read:
        Case::new(&format!("{BUSY}\nstream = [{{ name = 'OBJ_files', objects = true }}]"))
            .file("delete.py", DELETES_AN_OBJECT)
            .step("put_objects = { bucket = 'files', objects = 3, size = '1KiB' }")
            .exec("python3 delete.py")
            .step("read_objects = { bucket = 'files', within = '10s' }")
        => passes();
}

/// Needs a second to shut down, and then creates the file `closed`.
const SLOW_SHUTDOWN: &str = "trap 'sleep 1; touch closed; exit' TERM\nworker resumes &\nwait";

fn shuts_down(command: &str) -> Case {
    shop(BUSY, command, "")
        .script("app.sh", SLOW_SHUTDOWN)
        .script("wrapper.sh", "./app.sh\necho ended")
        .steps(&[WORK, STOP_APP])
        .exec("test -e closed")
}

table! {
    application_with_a_log_file_gets_time_to_shut_down:
        shuts_down("./app.sh >log 2>&1")
        => passes();
    application_behind_a_script_gets_time_to_shut_down:
        shuts_down("./wrapper.sh")
        => passes();
}
