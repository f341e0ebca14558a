//! Returns from a promoted mirror to its former upstream.

use std::time::Duration;

use lifeboat_wait::{Probe, pause_for, until};
use serde_json::Map;

use super::prelude::*;
use super::promote::set_role;
use super::release_subjects::unused_subject;
use crate::environment::set_field;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_engine::internal::backup::delete_stream;

/// A publish that began before the subjects were taken away is stored within that time.
const STORED_WITHIN: Duration = Duration::from_secs(1);
/// What can't be changed later. Servers do not allow all other fields for mirrors.
const FIXED_FIELDS: [&str; 6] = [
    "name",
    "storage",
    "num_replicas",
    "placement",
    "compression",
    "persist_mode",
];

/// Return from a promoted mirror to its former upstream, which gets all messages and its subjects back
///
/// Run `copy_tail` first: the upstream is deleted and created again, so messages that the mirror lacks are lost. Then the
/// mirror is created again as well. Both lose their consumers.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailBack {
    /// The promoted mirror; afterwards, it is a mirror again
    mirror: At<String>,
    /// Time limit of each request and of each copy [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for FailBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "return from {} to its former upstream", self.mirror)
    }
}

impl Action for FailBack {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.fail_back(&self.mirror)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mirror = &*self.mirror;
        let source = &context.stream(mirror)?.source;
        let ([upstream], Some(_)) = (source.upstreams(), context.promotions.get(mirror)) else {
            return Err(not_run(format!("{mirror} was not promoted")));
        };
        let change = Change {
            connection: context.connection().await?,
            within: *self.within,
        };
        let initial = &context.stream(upstream)?.config;
        let mut mirror_config = change.config(mirror).await?.unwrap_or_default();
        // A step may have deleted the upstream.
        let config = change.config(upstream).await?;
        let mut config = config.unwrap_or_else(|| initial.clone());
        let subjects = initial.get("subjects").cloned();
        if mirror_config.get("subjects") != subjects.as_ref() {
            let text = format!("{mirror} does not have the subjects of {upstream}");
            return Err(not_run(text));
        }
        // A stream can't become a mirror, so it is created again.
        let mut copy = config.clone();
        copy.retain(|field, _| FIXED_FIELDS.contains(&field.as_str()));
        copy.insert(String::from("mirror"), json!({ "name": mirror }));
        change.recreate(upstream, &copy).await?;
        // Clients can publish to the promoted mirror until the copy is almost complete.
        change.wait_caught_up(upstream, mirror).await?;
        let unused = json!([unused_subject(mirror)]);
        set_field(
            &change.connection,
            mirror,
            ("subjects", &unused),
            change.within,
        )
        .await?;
        pause_for(STORED_WITHIN).await;
        let last_sequence = change.wait_caught_up(upstream, mirror).await?;
        // This configuration has no `mirror`, so the stream becomes an ordinary one again.
        let subjects = subjects.unwrap_or_default();
        config.insert(String::from("subjects"), subjects.clone());
        change.put(upstream, &config, false).await?;
        let last = change.last_sequence(mirror).await.map_err(not_run)?;
        if last > last_sequence {
            let text = format!("{mirror} still stored messages, up to sequence {last}");
            return Err(not_run(text));
        }
        context.promotions.clear(mirror);
        set_role(context, upstream, subjects, Value::Null);
        set_role(context, mirror, Value::Null, json!({ "name": upstream }));
        context.record(Event::FailedBack {
            stream: upstream.clone(),
            mirror: mirror.to_owned(),
            last_sequence,
        });
        mirror_config.remove("subjects");
        mirror_config.insert(String::from("mirror"), json!({ "name": upstream }));
        change.recreate(mirror, &mirror_config).await?;
        // Its consumers can be created at their positions only when it has these messages.
        change.wait_caught_up(mirror, upstream).await?;
        context.note(format!(
            "{upstream} has the messages of {mirror} up to sequence {last_sequence}"
        ));
        Ok(())
    }
}

/// What the requests have in common.
struct Change {
    connection: Connection,
    within: Duration,
}

impl Change {
    /// The configuration of a stream, or `None` if it does not exist.
    async fn config(&self, stream: &str) -> Outcome<Option<Map<String, Value>>> {
        let config = until(self.within, || async {
            match self.connection.stream_config(stream).await {
                Ok(config) => Probe::Ready(config),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        config.await.map_err(not_run)
    }

    /// Deletes a stream, and creates it with this configuration.
    async fn recreate(&self, stream: &str, config: &Map<String, Value>) -> Outcome {
        let deleted = delete_stream(&self.connection, stream, self.within).await;
        deleted.map_err(failed)?;
        self.put(stream, config, true).await
    }

    async fn put(&self, stream: &str, config: &Map<String, Value>, is_new: bool) -> Outcome {
        let put = until(self.within, || async {
            match self.connection.put_stream(stream, config, is_new).await {
                Ok(_) => Probe::Ready(()),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let verb = if is_new { "creating" } else { "updating" };
        put.await
            .map_err(|timed_out| failed(format!("{verb} {stream}: {timed_out}")))
    }

    async fn last_sequence(&self, stream: &str) -> std::result::Result<u64, RequestError> {
        let info = self.connection.stream_info(stream).await;
        info.map(|info| info.state.last_seq)
    }

    /// Waits until a stream has the last message that its upstream has now. Returns the sequence.
    async fn wait_caught_up(&self, stream: &str, upstream: &str) -> Outcome<u64> {
        let caught_up = until(self.within, || async {
            // The upstream first: publishers may add messages.
            let expected = self.last_sequence(upstream).await;
            match (expected, self.last_sequence(stream).await) {
                (Ok(expected), Ok(last)) if last >= expected => Probe::Ready(last),
                (Ok(expected), Ok(last)) => {
                    Probe::Pending(format!("it has sequence {last} of {expected}"))
                }
                (Err(error), _) | (_, Err(error)) => Probe::Pending(error.to_string()),
            }
        });
        let caught_up = caught_up.await;
        caught_up.map_err(|timed_out| {
            failed(format!(
                "{stream} lacks messages of {upstream}: {timed_out}"
            ))
        })
    }
}
