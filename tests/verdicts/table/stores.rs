//! Runbooks that declare no backup or work on the stores of nodes, and drills that end without a server.

use crate::verdicts::case::{BACK_UP, Case, RESTORE};

const PACK: &str = r#"exec = { command = 'tar -C "$LIFEBOAT_STORE_DIR" -cf "$LIFEBOAT_WORK/b.tar" .', store = 'n1', backup = 'b' }"#;

const LOSSLESS: &str = "cluster.nodes = 1\nworkload.rate = 0\nexpect.lost = 'nothing'\n\
                        stream = [{ name = 'ORDERS', subjects = ['orders.>'] }]";

/// One node with 200 messages, and no workload.
fn orders() -> Case {
    let setup = "cluster.nodes = 1\nworkload.rate = 0\nexpect.lost = 'after-backup'\n\
                 stream = [{ name = 'ORDERS', subjects = ['orders.>'], consumers = ['billing'] }]";
    Case::new(setup).publish("ORDERS", 200)
}

/// Only the advisories of the server show that the commands are a backup and a restore.
fn undeclared(restore: &str) -> Case {
    let saved = orders().exec(BACK_UP);
    saved.publish("ORDERS", 20).lose_disks().exec(restore)
}

/// Packs the store of the stopped node, and unpacks it with these options of `tar`.
fn unpacked_with(options: &str) -> Case {
    let unpack = format!(
        r#"exec = {{ command = 'tar -C "$LIFEBOAT_STORE_DIR_VICTIM" {options} -xf "$LIFEBOAT_WORK/b.tar"', store = 'victim', restores = 'b' }}"#
    );
    let lose = "kill = { node = 'n1', wipe = true, as = 'victim' }";
    orders()
        .steps(&["stop = { node = 'n1' }", PACK, "start_all = {}"])
        .publish("ORDERS", 20)
        .steps(&[lose, &unpack, "start_all = {}"])
}

table! {
    #[quick]
    undeclared_restore:
        undeclared(RESTORE)
        => passes().loses(20);
    undeclared_backup_is_not_restored:
        undeclared("true")
        => fails().loses(220);
    #[quick]
    tar_is_unpacked:
        unpacked_with("")
        => passes().loses_within(20..);
    tar_is_unpacked_into_the_wrong_directory:
        unpacked_with("--strip-components 3")
        => fails().because("lost-suffix: ").loses_within(20..);
    tar_is_unpacked_without_consumers:
        unpacked_with("--exclude obs")
        => fails().because("consumer-missing: ").loses_within(20..);
    snapshot_of_a_paused_node_replaces_its_store:
        orders()
            .step("pause = { node = 'n1' }")
            .step("exec = { command = 'cp -R $LIFEBOAT_STORE_DIR $LIFEBOAT_WORK/b', store = 'n1', backup = 'b' }")
            .step("resume = { node = 'n1' }")
            .publish("ORDERS", 20)
            .step("kill_all = {}")
            .step("exec = { command = 'rm -r $LIFEBOAT_STORE_DIR && mv $LIFEBOAT_WORK/b $LIFEBOAT_STORE_DIR', store = 'n1', restores = 'b' }")
            .step("start_all = {}")
        => passes().loses(20);
    flipped_bit_is_found_on_the_disk:
        Case::new(LOSSLESS)
            .publish("ORDERS", 200)
            .step("stop = { node = 'n1' }")
            .step("corrupt = { node = 'n1', stream = 'ORDERS', what = 'first block', how = 'flip' }")
            .step("start_all = {}")
        => fails().because("damaged: stream ORDERS: the replica on n1 is damaged");
    script_gets_no_store_of_a_running_node:
        orders().step(PACK)
        => is_inconclusive().because("n1 is running; add `stop`");
}

/// A stream with 100 messages, whose only server ends with this step.
fn last_server(storage: &str, end: &str) -> Case {
    let setup = format!(
        "cluster.nodes = 1\nworkload.rate = 0\nexpect.lost = 'nothing'\n\
         stream = [{{ name = 'S', subjects = ['s.>'], config.storage = '{storage}' }}]"
    );
    Case::new(&setup).publish("S", 100).step(end)
}

// No server is left that could say whether the stream exists.
table! {
    #[quick]
    stream_is_on_no_disk:
        last_server("file", "kill_all = { wipe = true }")
        => fails().loses(100);
    stream_is_in_no_memory:
        last_server("memory", "kill_all = {}")
        => fails().loses(100);
    stream_is_on_the_disk_of_a_stopped_node:
        last_server("file", "kill_all = {}")
        => is_inconclusive().loses(0);
}

/// `billing` removes the orders. `audit` reads nothing, so the returns stay, and the step always has messages to delete.
const CONSUMED: &str = "
cluster.nodes = 1
expect.lost = 'nothing'
[[stream]]
name = 'ORDERS'
subjects = ['orders.*', 'returns.*']
consumers = ['billing']
idle_consumers = [{ name = 'audit', filter_subject = 'returns.*' }]
config.retention = 'interest'";

table! {
    messages_are_deleted_while_a_consumer_removes_them:
        Case::new(CONSUMED).publish("ORDERS", 1000).step("delete_messages = { stream = 'ORDERS', every = 2 }")
        => passes().loses(0);
}
