//! The steps and tables that the first drills share.

use std::collections::BTreeSet;

use toml::Value;

use crate::model::StreamSource;
use crate::spec::StreamSpec;

/// Messages per second of all streams together, so that a small machine keeps up.
const TOTAL_RATE: usize = 500;

pub(super) fn step(comment: &str, text: &str) -> String {
    match comment {
        "" => format!("[[step]]\n{text}\n"),
        _ => format!("# {comment}\n[[step]]\n{text}\n"),
    }
}

pub(super) fn run() -> String {
    step("", "run = \"3s\"")
}

/// `prefix` is the start of the command.
pub(super) fn back_up(prefix: &str) -> [String; 5] {
    let exec = format!(
        r#"exec = {{ command = '{prefix}./backup.sh "$LIFEBOAT_WORK/nightly"', backup = "nightly" }}"#
    );
    let comment = "What was acknowledged before this script began has to survive.";
    let stop = step(
        "The backup needs a backlog. An empty queue would not show that a runbook forgets it.",
        "stop_workload = { only = \"consumers\" }",
    );
    [
        run(),
        stop,
        step("", "run = \"2s\""),
        step(comment, &exec),
        step("", "run = \"1s\""),
    ]
}

pub(super) fn restore(prefix: &str) -> String {
    let exec = format!(
        r#"exec = {{ command = '{prefix}./restore.sh "$LIFEBOAT_WORK/nightly"', restores = "nightly", within = "5m" }}"#
    );
    match prefix {
        "" => step(
            "kubectl and helm reach only the namespace of the drill.",
            &exec,
        ),
        _ => step(
            "The variables keep kubectl and helm away from your cluster.",
            &exec,
        ),
    }
}

pub(super) fn lose(node: &str) -> String {
    let kill = format!("kill = {{ node = \"{node}\", wipe = true, as = \"victim\" }}");
    step("Scripts find its name in $LIFEBOAT_NODE_VICTIM.", &kill)
}

pub(super) fn remove_peer() -> String {
    step(
        "Without this, the servers wait for the node and replace no replica.",
        "peer_remove = { node = \"victim\" }",
    )
}

pub(super) fn wait_for(stream: &StreamSpec) -> String {
    let name = Value::from(&*stream.name);
    step(
        "",
        &format!("wait_replicas = {{ stream = {name}, within = \"2m\" }}"),
    )
}

pub(super) fn stop_publishers() -> String {
    let comment = "Some servers create the lost streams again, empty. What they acknowledge would be deleted.";
    step(comment, "stop_workload = { only = \"publishers\" }")
}

/// Deletes the `lost` ones of all streams, and their copies.
pub(super) fn delete_streams<'a>(
    streams: &'a [StreamSpec],
    mut lost: BTreeSet<&'a String>,
) -> Vec<String> {
    for _ in streams {
        let copies = streams.iter().filter(|one| {
            one.source
                .upstreams()
                .iter()
                .any(|name| lost.contains(name))
        });
        lost.extend(copies.map(|stream| &stream.name).collect::<Vec<_>>());
    }
    let mut comment =
        "The lost streams keep their names, and their mirrors would be ahead of the backup.";
    let deletions = lost
        .into_iter()
        .map(|name| format!("delete_stream = {{ stream = {} }}", Value::from(&**name)));
    deletions
        .map(|delete| step(std::mem::take(&mut comment), &delete))
        .collect()
}

/// A step for each object bucket, because the workload puts no objects. `fields` follow the name of the bucket.
fn object_steps(streams: &[StreamSpec], name: &str, fields: &str) -> Vec<String> {
    let buckets = (streams.iter()).filter(|stream| stream.source == StreamSource::Objects);
    let buckets = buckets.filter_map(|stream| stream.name.strip_prefix("OBJ_"));
    let text = |bucket| format!("{name} = {{ bucket = {}{fields} }}", Value::from(bucket));
    buckets.map(|bucket| step("", &text(bucket))).collect()
}

/// The expectation that everything is checked that can be.
fn unchecked(streams: &[StreamSpec], unused_accounts: &[String]) -> String {
    let gaps = streams.iter().filter(|stream| stream.has_gaps());
    let mut gaps = Vec::from_iter(gaps.map(|stream| stream.name.clone()));
    let mut comment = String::new();
    if !gaps.is_empty() {
        comment += "# The workload can't check everything of these streams. `lifeboat drill check` says why.\n";
    }
    if !unused_accounts.is_empty() {
        comment += "# The drill uses one account. For each of these, write another drill with `account` in [cluster].\n";
    }
    gaps.extend(unused_accounts.iter().map(|name| format!("account {name}")));
    match gaps.is_empty() {
        true => String::from("unchecked = \"nothing\""),
        false => format!("{comment}unchecked = {}", Value::from(gaps)),
    }
}

/// Returns the parts of a file from its workload to its end.
pub(super) fn workload_and_steps(
    streams: &[StreamSpec],
    steps: &[String],
    lost: &str,
    unused_accounts: &[String],
) -> Vec<String> {
    let rate = (TOTAL_RATE / streams.len().max(1)).clamp(5, 100);
    let mut parts = vec![format!(
        "# Messages per second and stream.\n[workload]\nrate = {rate}\n\n\
         # Your application, which finds the cluster in $NATS_URL:\n# [[app]]\n# name = \"worker\"\n# command = \"./worker\"\n"
    )];
    parts.extend(object_steps(
        streams,
        "put_objects",
        ", objects = 5, size = \"1KiB\"",
    ));
    parts.extend(steps.iter().cloned());
    parts.extend(object_steps(streams, "read_objects", ""));
    let unchecked = unchecked(streams, unused_accounts);
    let destroyed = match lost {
        "nothing" => "",
        _ => "max_destroyed = 0\n",
    };
    parts.push(format!(
        "[expect]\nlost = \"{lost}\"\n{unchecked}\n{destroyed}min_acknowledged = 10\n# recovery_time = \"2m\"\n"
    ));
    parts
}
