//! The first drills for a Helm release.

use std::path::Path;

use toml::Value;

use super::access::ScriptLogin;
use super::files::{StarterFile, read_streams, scripts};
use super::parts::{
    back_up, recover, run, step, stop_publishers, wait_for_replicated, wait_ready,
    workload_and_steps,
};
use crate::spec::{Diagnostic, StreamSpec};

pub(crate) const OVERRIDES: &str = "values-drill.yaml";
/// The next values can need other overrides.
pub(crate) const NEXT_OVERRIDES: &str = "values-drill-next.yaml";
const NEXT_VALUES: &str = "values-next.yaml";
const NEXT_VALUES_TEXT: &str = "# The values that your next upgrade changes. upgrade.toml applies them after the current ones.\n{}\n";

const SINGLE_STREAM: &str = r#"  # No other replica can repair this stream if its server starts empty.
  { name = "SINGLE", subjects = ["single"], replicas = 1 },
"#;

/// What is known of a release. Its paths are relative to the drills.
#[derive(Debug, Default)]
#[non_exhaustive]
pub(crate) struct StarterRelease {
    pub(crate) chart: String,
    pub(crate) version: Option<String>,
    pub(crate) values: Vec<String>,
    pub(crate) pods: usize,
    /// The accounts with JetStream that the drills do not use.
    pub(crate) unused_accounts: Vec<String>,
    /// Without any, the drills get a stream of their own.
    pub(crate) definitions: Vec<String>,
}

/// Returns the drills for a release, and their scripts.
///
/// # Errors
/// If the definitions are invalid.
#[doc(hidden)]
pub(crate) fn release_files(
    release: &StarterRelease,
    directory: &Path,
) -> Result<Vec<StarterFile>, Diagnostic> {
    let line = streams_line(release, &[]);
    let streams = read_streams(&line, directory)?;
    let drills = Drills {
        release,
        line,
        streams: &streams,
    };
    let single = (release.pods >= 3).then_some(SINGLE_STREAM);
    let upgrade = Drills {
        line: streams_line(release, single.as_slice()),
        ..drills
    };
    let next = StarterFile {
        name: NEXT_VALUES.to_owned(),
        text: NEXT_VALUES_TEXT.to_owned(),
    };
    let all = [
        drills.lost_pod(),
        drills.rolling_restart(),
        upgrade.upgrade(),
        drills.lost_volumes(),
        next,
    ];
    Ok(all.into_iter().chain(scripts(&streams, None)).collect())
}

/// Names the user's streams, or else an example stream and `more`.
fn streams_line(release: &StarterRelease, more: &[&str]) -> String {
    if !release.definitions.is_empty() {
        return format!("definitions = {}", Value::from(release.definitions.clone()));
    }
    format!(
        "# For your own streams, replace this with `definitions`.\n\
         stream = [\n  {{ name = \"ORDERS\", subjects = [\"orders\"], replicas = {}, consumers = [\"worker\"] }},\n{}]",
        if release.pods < 3 { 1 } else { 3 },
        more.concat()
    )
}

struct Drills<'a> {
    release: &'a StarterRelease,
    /// The line with the streams.
    line: String,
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
        let delete = step(
            "Scripts find its name in $LIFEBOAT_POD_VICTIM.",
            &format!(
                "delete_pod = {{ node = {}, volume = true, as = \"victim\" }}",
                Value::from(node)
            ),
        );
        if single.is_none() {
            let steps = [run(), delete, wait_ready()]
                .into_iter()
                .chain(wait_for_replicated(self.streams))
                .chain([run()]);
            let about = "A pod is lost with its volume. It returns empty, copies its replicas, and no message is lost.";
            return self.file(("lost-pod", "replica-repair", about), steps, "nothing");
        }
        let mut steps = Vec::from(back_up(&ScriptLogin::DrillUser));
        steps.extend([stop_publishers(), delete, wait_ready()]);
        steps.extend(recover(&ScriptLogin::DrillUser));
        let about = "A pod is lost with its volume. The streams with one replica are restored from the backup.";
        self.file(("lost-pod", "restore-r1", about), steps, "after-backup")
    }

    fn rollout(&self, (name, about): (&str, &str), change: String) -> StarterFile {
        let steps = [run(), change]
            .into_iter()
            .chain(wait_for_replicated(self.streams))
            .chain([run()]);
        self.file((name, "replica-repair", about), steps, "nothing")
    }

    fn rolling_restart(&self) -> StarterFile {
        let about = "The pods are restarted one at a time under load, and no message is lost.";
        self.rollout(("rolling-restart", about), step("", "restart_rollout = {}"))
    }

    fn upgrade(&self) -> StarterFile {
        let mut values: Vec<_> = self.release.values.iter().map(String::as_str).collect();
        let overrides = values.pop_if(|name| *name == OVERRIDES);
        values.push(NEXT_VALUES);
        values.extend(overrides.map(|_| NEXT_OVERRIDES));
        let comment =
            "For your own script, use exec = { command = \"./upgrade.sh $LIFEBOAT_RELEASE\" }.";
        let upgrade = step(
            comment,
            &format!("helm_upgrade = {{ values = {} }}", Value::from(values)),
        );
        self.rollout(("upgrade", "The release gets the values of values-next.yaml under load, and no message is lost."), upgrade)
    }

    fn lost_volumes(&self) -> StarterFile {
        let delete = step(
            "The pods return with empty volumes.",
            "delete_pod = { volume = true }",
        );
        let steps = back_up(&ScriptLogin::DrillUser)
            .into_iter()
            .chain([stop_publishers(), delete, wait_ready()])
            .chain(recover(&ScriptLogin::DrillUser));
        let about =
            "All pods are lost with their volumes. The account is restored from the backup.";
        self.file(
            ("lost-volumes", "account-restore", about),
            steps,
            "after-backup",
        )
    }

    fn file(
        &self,
        (name, guarantee, about): (&str, &str, &str),
        steps: impl IntoIterator<Item = String>,
        lost: &str,
    ) -> StarterFile {
        let StarterRelease {
            chart,
            version,
            values,
            pods,
            ..
        } = self.release;
        let (chart, values) = (Value::from(&**chart), Value::from(values.clone()));
        let version = version.as_ref().map_or_else(String::new, |one| {
            format!("version = {}\n", Value::from(&**one))
        });
        let mut parts = vec![
            format!(
                "name = \"{name}\"\nguarantee = \"{guarantee}\"\nabout = \"{about}\"\n{}\n",
                self.line
            ),
            format!("[kubernetes]\nchart = {chart}\n{version}values = {values}\n"),
            format!("[cluster]\nnodes = {pods}\n"),
        ];
        parts.extend(workload_and_steps(
            self.streams,
            &Vec::from_iter(steps),
            lost,
            &self.release.unused_accounts,
        ));
        StarterFile {
            name: format!("{name}.toml"),
            text: parts.join("\n"),
        }
    }
}
