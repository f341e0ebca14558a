//! The steps and tables that the first drills share.

use semver::Version;
use serde_json::{Value, json};

use super::access::ScriptLogin;
use super::files::StarterFile;
use lifeboat_check::model::StreamSource;
use lifeboat_drill::internal::scenario::{Document, TypedStep};
use lifeboat_spec::internal::StreamSpec;

/// Messages per second of all streams together, so that a small machine keeps up.
const TOTAL_RATE: usize = 500;
const EXAMPLE_APP: &str = r#"Your application, which finds the cluster in $NATS_URL:
[[app]]
name = "worker"
command = "./worker""#;

/// What a drill is called, what it does, and what it may lose.
pub(super) struct Outline {
    pub(super) name: &'static str,
    pub(super) guarantee: &'static str,
    pub(super) about: &'static str,
    pub(super) steps: Vec<TypedStep>,
    pub(super) lost: &'static str,
}

impl Outline {
    /// The first lines of its file.
    pub(super) fn head(&self) -> Document {
        let fields = json!({ "name": self.name, "guarantee": self.guarantee, "about": self.about });
        Document::default().fields(&fields)
    }

    /// Completes its file, from the workload to the end.
    pub(super) fn complete(
        &self,
        head: Document,
        streams: &[StreamSpec],
        unused_accounts: &[String],
    ) -> StarterFile {
        let rate = (TOTAL_RATE / streams.len().max(1)).clamp(5, 100);
        let mut file = head
            .comment("Messages per second and stream.")
            .tables(&json!({ "workload": { "rate": rate } }))
            .comment(EXAMPLE_APP)
            .paragraph();
        // The workload puts no objects.
        for bucket in object_buckets(streams) {
            let objects = json!({ "bucket": bucket, "objects": 5, "size": "1KiB" });
            file = file.step(&step("put_objects", objects));
        }
        file = self.steps.iter().fold(file, Document::step);
        for bucket in object_buckets(streams) {
            file = file.step(&step("read_objects", json!({ "bucket": bucket })));
        }
        file = file.tables(&json!({ "expect": { "lost": self.lost } }));
        let text = self
            .add_unchecked(file, streams, unused_accounts)
            .fields(&json!({ "min_acknowledged": 10 }))
            .example(r#"recovery_time = "2m""#)
            .into_text();
        StarterFile {
            name: format!("{}.toml", self.name),
            text,
        }
    }

    /// Expects that everything is checked that can be. A drill with a runbook expects that anyway.
    fn add_unchecked(
        &self,
        mut file: Document,
        streams: &[StreamSpec],
        unused_accounts: &[String],
    ) -> Document {
        let gaps = streams.iter().filter(|stream| stream.has_gaps());
        let mut gaps: Vec<_> = gaps.map(|stream| stream.name.clone()).collect();
        if !gaps.is_empty() {
            file = file.comment("The workload can't check everything of these streams. `lifeboat drill check` says why.");
        }
        if !unused_accounts.is_empty() {
            file = file.comment("The drill uses one account. For each of these, write another drill with `account` in [cluster].");
        }
        gaps.extend(unused_accounts.iter().map(|name| format!("account {name}")));
        let restores = |step: &TypedStep| step.field("restores").is_some();
        if !gaps.is_empty() {
            file.fields(&json!({ "unchecked": gaps }))
        } else if self.steps.iter().any(restores) {
            file
        } else {
            file.fields(&json!({ "unchecked": "nothing" }))
        }
    }
}

fn object_buckets(streams: &[StreamSpec]) -> impl Iterator<Item = &str> {
    streams
        .iter()
        .filter(|stream| stream.source == StreamSource::Objects)
        .filter_map(|stream| stream.name.strip_prefix("OBJ_"))
}

pub(super) fn step(name: &str, value: Value) -> TypedStep {
    TypedStep::new(name, value)
}

/// A step without fields.
pub(super) fn plain(name: &str) -> TypedStep {
    step(name, json!({}))
}

pub(super) fn run(time: &str) -> TypedStep {
    TypedStep::new("run", time)
}

pub(super) fn stop(part_of_workload: &str) -> TypedStep {
    step("stop_workload", json!({ "only": part_of_workload }))
}

pub(super) fn nightly_backup(login: &ScriptLogin) -> TypedStep {
    let backup =
        json!({ "command": login.call("backup.sh"), "backup": "nightly", "user": login.user() });
    step("exec", backup)
        .with_comment("What was acknowledged before this script began has to survive.")
}

/// Puts the backup before the steps of a disaster, and the restore after them.
pub(super) fn with_runbook(
    backup_login: &ScriptLogin,
    disaster: Vec<TypedStep>,
    restore_login: &ScriptLogin,
) -> Vec<TypedStep> {
    let (command, user) = (restore_login.call("restore.sh"), restore_login.user());
    let restore =
        json!({ "command": command, "restores": "nightly", "within": "5m", "user": user });
    let before = vec![
        run("3s"),
        stop("consumers").with_comment("The backup needs a backlog. An empty queue would not show that a runbook forgets it."),
        run("2s"),
        nightly_backup(backup_login),
        run("1s"),
        stop("publishers").with_comment("No script can stop the drill's publishers. In production, stop yours before the restore."),
    ];
    let after = vec![
        plain("ensure_streams").with_comment("The service starts before the restore. Remove this step if your service creates no streams."),
        step("exec", restore).with_comment("Scripts may write only below $LIFEBOAT_WORK and $TMPDIR. Their calls of docker, systemctl and ssh fail, unless `host_tools` is \"skip\"."),
        plain("start_workload"),
        run("3s"),
    ];
    [before, disaster, after].concat()
}

pub(super) fn lose_first_node() -> TypedStep {
    let victim = json!({ "node": "n1", "wipe": true, "as": "victim" });
    step("kill", victim).with_comment("Scripts find its name in $LIFEBOAT_NODE_VICTIM.")
}

pub(super) fn replace_victim() -> TypedStep {
    step("start", json!({ "node": "victim" }))
        .with_comment("The server returns under its name, with an empty disk.")
}

pub(super) fn upgrade(node: usize, version: &Version) -> TypedStep {
    let fields = json!({ "node": format!("n{node}"), "to": version });
    step("upgrade", fields)
}

pub(super) fn wait_for_replicated(streams: &[StreamSpec]) -> Vec<TypedStep> {
    streams
        .iter()
        .filter(|stream| stream.replicas > 1)
        .map(|stream| json!({ "stream": stream.name, "within": "2m" }))
        .map(|fields| step("wait_replicas", fields))
        .collect()
}

/// Waits for the servers, and then for the replicas.
pub(super) fn settle(streams: &[StreamSpec]) -> Vec<TypedStep> {
    [vec![plain("wait_ready")], wait_for_replicated(streams)].concat()
}

/// Lets the workload run before and after these steps.
pub(super) fn under_load(steps: Vec<TypedStep>) -> Vec<TypedStep> {
    [vec![run("3s")], steps, vec![run("3s")]].concat()
}
