//! Promotes a mirror.
//!
//! A standby is a mirror of the same name in the recovery cluster. Its promotion is recorded as a backup and its restore, so
//! that the checkers need no other rules.

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Map;

use super::prelude::*;
use super::release_subjects::unused_subject;
use crate::environment::{change_stream, change_unavailable_stream, set_field};
use crate::history::STANDBY;
use lifeboat_client::internal::{Connection, StreamState};
use lifeboat_spec::internal::StreamSpec;

/// Promote a mirror, or the standby of a stream: it takes over the subjects of its upstream, which may be unavailable
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Promote {
    /// Mirror to promote, or stream with a standby
    mirror: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for Promote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "promote {}", self.mirror)
    }
}

impl Action for Promote {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.promote(&self.mirror)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mirror = context.stream(&self.mirror)?;
        if mirror.has_standby {
            return self.promote_standby(context, mirror).await;
        }
        let [upstream] = mirror.source.upstreams() else {
            return Err(not_run(format!("{} is not a mirror", self.mirror)));
        };
        let subjects = context.stream(upstream)?.config.get("subjects");
        let subjects = subjects.cloned().unwrap_or_default();
        let connection = context.connection().await?;
        let state = detach(&connection, &mirror.name, *self.within).await?;
        // A repeated promotion keeps the position. The mirror may have new messages since.
        let last_sequence = context
            .promotions
            .get(&mirror.name)
            .unwrap_or(state.last_seq);
        context.promotions.set(&mirror.name, last_sequence);
        let promoted = until(*self.within, || async {
            release_subjects(context, &connection, upstream).await;
            change_stream(&connection, &mirror.name, |config| {
                config["subjects"] = subjects.clone();
            })
            .await
        });
        promoted.await.map_err(|timed_out| {
            failed(format!("{} was not promoted: {timed_out}", mirror.name))
        })?;
        // The upstream got its declared configuration with other subjects.
        context.intent.lock().allow_former(upstream);
        let unused = json!([unused_subject(upstream)]);
        set_role(context, upstream, unused, Value::Null);
        set_role(context, &mirror.name, subjects, Value::Null);
        context.record(Event::MirrorPromoted {
            stream: mirror.name.clone(),
            upstream: upstream.clone(),
            last_sequence,
        });
        context.note(format!(
            "{} replaces {upstream}, whose messages it has up to sequence {last_sequence}",
            mirror.name
        ));
        Ok(())
    }
}

impl Promote {
    /// Promotes the mirror of the same name, after a failover to its cluster. For the checkers, it is a backup of the
    /// stream that is restored now.
    async fn promote_standby(&self, context: &DrillContext<'_>, stream: &StreamSpec) -> Outcome {
        let (name, connection) = (&stream.name, context.connection().await?);
        let backup = || STANDBY.to_owned();
        let state = detach(&connection, name, *self.within).await?;
        let last_sequence = state.last_seq;
        context.record(Event::BackupFinished {
            stream: name.clone(),
            backup: backup(),
            messages: state.messages,
            last_sequence,
            consumers: Vec::new(),
        });
        context.record_restore_start(name, STANDBY, Map::new());
        if let Some(value) = stream.config.get("allow_atomic") {
            set_field(&connection, name, ("allow_atomic", value), *self.within).await?;
        }
        let subjects = stream.config.get("subjects").cloned().unwrap_or_default();
        set_field(&connection, name, ("subjects", &subjects), *self.within).await?;
        context.record(Event::RestoreFinished {
            stream: name.clone(),
            backup: backup(),
        });
        context.promotions.set(name, last_sequence);
        context.note(format!(
            "the standby of {name} has its messages up to sequence {last_sequence}"
        ));
        Ok(())
    }
}

/// Notes the subjects and the upstream that a stream should have from now on.
pub(super) fn set_role(context: &DrillContext<'_>, stream: &str, subjects: Value, mirror: Value) {
    let fields = [("subjects", subjects), ("mirror", mirror)];
    let fields = fields.map(|(field, value)| (field.to_owned(), value));
    context.intent.lock().change(stream, Map::from_iter(fields));
    // Servers derive it from the upstream.
    for value in [false, true] {
        let field = (String::from("mirror_direct"), Value::from(value));
        context.intent.lock().allow(stream, Map::from_iter([field]));
    }
}

/// Makes a mirror an ordinary stream without its final subjects. Returns its state, which no longer changes.
async fn detach(connection: &Connection, mirror: &str, within: Duration) -> Outcome<StreamState> {
    set_field(connection, mirror, ("mirror", &Value::Null), within).await?;
    let state = until(within, || async {
        match connection.stream_info(mirror).await {
            Ok(info) => Probe::Ready(info.state),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    state
        .await
        .map_err(|timed_out| failed(format!("the state of {mirror} is unknown: {timed_out}")))
}

/// Takes the subjects away from the upstream, which may be unavailable, because two streams can't have the same ones.
async fn release_subjects(context: &DrillContext<'_>, connection: &Connection, stream: &str) {
    if let Ok(spec) = context.stream(stream) {
        let subjects = json!([unused_subject(stream)]);
        let changes = [(String::from("subjects"), subjects)];
        change_unavailable_stream(connection, spec, changes).await;
    }
}
