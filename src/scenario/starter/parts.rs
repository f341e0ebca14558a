//! The steps and tables that the first drills share.

use toml::Value;

use super::access::ScriptLogin;
use crate::model::StreamSource;
use crate::spec::StreamSpec;

/// Messages per second of all streams together, so that a small machine keeps up.
const TOTAL_RATE: usize = 500;

pub(super) const CONFINE: &str = "# Scripts may write only below $LIFEBOAT_WORK and $TMPDIR, and connect only to the drill.\nconfine = true\n";

pub(super) fn step(comment: &str, text: &str) -> String {
    match comment {
        "" => format!("[[step]]\n{text}\n"),
        _ => format!("# {comment}\n[[step]]\n{text}\n"),
    }
}

pub(super) fn run() -> String {
    step("", "run = \"3s\"")
}

/// `fields` say what the script does with the backup.
fn run_script(script: &str, fields: &str, login: &ScriptLogin) -> String {
    let field = |name: &str| format!(", user = {}", Value::from(name));
    let (prefix, user) = match login {
        ScriptLogin::DrillUser => ("", String::new()),
        ScriptLogin::Environment(name) => ("", field(name)),
        // With an exported NATS_USER, a script that forgets `export` would still change its user.
        ScriptLogin::SelectedContext(name) => ("env -u NATS_USER ", field(name)),
    };
    format!(
        r#"exec = {{ command = '{prefix}./{script} "$LIFEBOAT_WORK/nightly"', {fields}{user}, host_tools = "refuse" }}"#
    )
}

pub(super) fn back_up(login: &ScriptLogin) -> [String; 5] {
    let exec = run_script("backup.sh", r#"backup = "nightly""#, login);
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

/// The steps from the return of the servers to the end.
pub(super) fn recover(login: &ScriptLogin) -> [String; 4] {
    let exec = run_script(
        "restore.sh",
        r#"restores = "nightly", within = "5m""#,
        login,
    );
    [
        step(
            "The service starts before the restore. Remove this step if your service creates no streams.",
            "ensure_streams = {}",
        ),
        step(
            "`host_tools` keeps docker, systemctl, kubectl and ssh away from your servers. With \"skip\", their calls succeed.",
            &exec,
        ),
        step("", "start_workload = {}"),
        run(),
    ]
}

pub(super) fn lose(node: &str) -> String {
    let kill = format!("kill = {{ node = \"{node}\", wipe = true, as = \"victim\" }}");
    step("Scripts find its name in $LIFEBOAT_NODE_VICTIM.", &kill)
}

pub(super) fn replace_victim() -> String {
    step(
        "The server returns under its name, with an empty disk.",
        "start = { node = \"victim\" }",
    )
}

pub(super) fn wait_ready() -> String {
    step("", "wait_ready = {}")
}

fn wait_for(stream: &StreamSpec) -> String {
    let name = Value::from(&*stream.name);
    step(
        "",
        &format!("wait_replicas = {{ stream = {name}, within = \"2m\" }}"),
    )
}

pub(super) fn wait_for_replicated(streams: &[StreamSpec]) -> impl Iterator<Item = String> {
    streams
        .iter()
        .filter(|stream| stream.replicas > 1)
        .map(wait_for)
}

pub(super) fn stop_publishers() -> String {
    let comment =
        "No script can stop the drill's publishers. In production, stop yours before the restore.";
    step(comment, "stop_workload = { only = \"publishers\" }")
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
