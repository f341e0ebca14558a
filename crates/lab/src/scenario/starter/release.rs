//! The first drills for a Helm release.

use std::path::Path;

use serde_json::json;

use super::access::ScriptLogin::DrillUser;
use super::files::{StarterFile, read_streams, scripts};
use super::parts::{Outline, plain, settle, step, under_load, wait_for_replicated, with_runbook};
use lifeboat_drill::internal::scenario::{Document, TypedStep};
use lifeboat_spec::internal::{Diagnostic, StreamSpec};

pub const OVERRIDES: &str = "values-drill.yaml";
/// The next values can need other overrides.
pub const NEXT_OVERRIDES: &str = "values-drill-next.yaml";
const UPGRADE: &str = "upgrade";
const NEXT_VALUES: &str = "values-next.yaml";
const NEXT_VALUES_TEXT: &str = "# The values that your next upgrade changes. upgrade.toml applies them after the current ones.\n{}\n";

/// What is known of a release. Its paths are relative to the drills.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct StarterRelease {
    pub chart: String,
    pub version: Option<String>,
    pub values: Vec<String>,
    pub pods: usize,
    /// The accounts with JetStream that the drills do not use.
    pub unused_accounts: Vec<String>,
    /// Without any, the drills get a stream of their own.
    pub definitions: Vec<String>,
}

/// Returns the drills for a release, and their scripts.
///
/// # Errors
/// If the definitions are invalid.
pub fn release_files(
    release: &StarterRelease,
    directory: &Path,
) -> Result<Vec<StarterFile>, Diagnostic> {
    let streams = read_streams(release.add_streams(Document::default(), false), directory)?;
    let drills = Drills {
        release,
        streams: &streams,
    };
    let next = StarterFile {
        name: NEXT_VALUES.to_owned(),
        text: NEXT_VALUES_TEXT.to_owned(),
    };
    let all = [
        drills.lost_pod(),
        drills.rolling_restart(),
        drills.upgrade(),
        drills.lost_volumes(),
        next,
    ];
    Ok(all.into_iter().chain(scripts(&streams, None)).collect())
}

impl StarterRelease {
    /// Names the user's streams, or else adds examples.
    fn add_streams(&self, file: Document, needs_single_replica: bool) -> Document {
        if !self.definitions.is_empty() {
            return file.fields(&json!({ "definitions": self.definitions }));
        }
        let mut file = file.comment("For your own streams, replace this with `definitions`.");
        let replicas = if self.pods < 3 { 1 } else { 3 };
        let mut streams = vec![
            json!({ "name": "ORDERS", "subjects": ["orders"], "replicas": replicas, "consumers": ["worker"] }),
        ];
        if needs_single_replica && replicas > 1 {
            file = file.comment("No other replica can repair SINGLE if its server starts empty.");
            streams.push(json!({ "name": "SINGLE", "subjects": ["single"], "replicas": 1 }));
        }
        file.list("stream", &streams)
    }
}

struct Drills<'a> {
    release: &'a StarterRelease,
    streams: &'a [StreamSpec],
}

impl Drills<'_> {
    fn lost_pod(&self) -> StarterFile {
        let single = self.streams.iter().find(|stream| stream.replicas <= 1);
        // The servers choose the pod of a stream with one replica.
        let node = single.map_or_else(
            || String::from("n1"),
            |stream| format!("leader of {}", stream.name),
        );
        let victim = json!({ "node": node, "volume": true, "as": "victim" });
        let delete = step("delete_pod", victim)
            .with_comment("Scripts find its name in $LIFEBOAT_POD_VICTIM.");
        self.file(&if single.is_none() {
            Outline {
                name: "lost-pod",
                guarantee: "replica-repair",
                about: "A pod is lost with its volume. It returns empty, copies its replicas, and no message is lost.",
                steps: under_load([vec![delete], settle(self.streams)].concat()),
                lost: "nothing",
            }
        } else {
            Outline {
                name: "lost-pod",
                guarantee: "restore-r1",
                about: "A pod is lost with its volume. The streams with one replica are restored from the backup.",
                steps: with_runbook(&DrillUser, vec![delete, plain("wait_ready")], &DrillUser),
                lost: "after-backup",
            }
        })
    }

    fn rollout(&self, name: &'static str, about: &'static str, change: TypedStep) -> StarterFile {
        self.file(&Outline {
            name,
            guarantee: "replica-repair",
            about,
            steps: under_load([vec![change], wait_for_replicated(self.streams)].concat()),
            lost: "nothing",
        })
    }

    fn rolling_restart(&self) -> StarterFile {
        let about = "The pods are restarted one at a time under load, and no message is lost.";
        self.rollout("rolling-restart", about, plain("restart_rollout"))
    }

    fn upgrade(&self) -> StarterFile {
        let mut values: Vec<_> = self.release.values.iter().map(String::as_str).collect();
        let overrides = values.pop_if(|name| *name == OVERRIDES);
        values.push(NEXT_VALUES);
        values.extend(overrides.map(|_| NEXT_OVERRIDES));
        let comment =
            "For your own script, use exec = { command = \"./upgrade.sh $LIFEBOAT_RELEASE\" }.";
        let upgrade = step("helm_upgrade", json!({ "values": values })).with_comment(comment);
        let about =
            "The release gets the values of values-next.yaml under load, and no message is lost.";
        self.rollout(UPGRADE, about, upgrade)
    }

    fn lost_volumes(&self) -> StarterFile {
        let delete = step("delete_pod", json!({ "volume": true }))
            .with_comment("The pods return with empty volumes.");
        self.file(&Outline {
            name: "lost-volumes",
            guarantee: "account-restore",
            about: "All pods are lost with their volumes. The account is restored from the backup.",
            steps: with_runbook(&DrillUser, vec![delete, plain("wait_ready")], &DrillUser),
            lost: "after-backup",
        })
    }

    fn file(&self, outline: &Outline) -> StarterFile {
        let release = self.release;
        let head = release.add_streams(outline.head(), outline.name == UPGRADE);
        let head = head.tables(&json!({
            "kubernetes": { "chart": release.chart, "version": release.version, "values": release.values },
            "cluster": { "nodes": release.pods },
        }));
        outline.complete(head, self.streams, &release.unused_accounts)
    }
}
