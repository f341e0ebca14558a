//! Copies what a promoted mirror lacks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::{connect, set_field, upstream_in_first_cluster};
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_model::internal::{StoredMessage, count};

const CONCURRENT_READS: usize = 64;
/// Until the servers of a returned region have caught up with the meta group, its stream still has the subjects.
const UPDATED_WITHIN: Duration = Duration::from_secs(90);

/// Copy the messages that a promoted mirror, or standby, had not received from its former upstream
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CopyTail {
    /// The promoted mirror, or the stream whose standby was promoted
    mirror: At<String>,
    /// Copy all messages of the upstream, as a source without a start sequence does
    #[serde(default)]
    from_start: bool,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for CopyTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "copy the messages that {} lacks", self.mirror)
    }
}

impl Action for CopyTail {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.promoted(&self.mirror)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mirror = &*self.mirror;
        let last_sequence = context.promotions.get(mirror);
        let last_sequence = last_sequence.ok_or_else(|| not_run("it was not promoted"))?;
        let connection = context.connection().await?;
        let mut upstream = Upstream::find(context, mirror).await?;
        if !self.from_start {
            upstream.source["opt_start_seq"] = json!(last_sequence + 1);
        }
        let missing = until(*self.within, || async {
            match missing(&connection, mirror, &upstream, last_sequence).await {
                Ok(missing) => Probe::Ready(missing),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        let missing = missing.await.map_err(not_run)?;
        let copied = missing.len() as u64;
        if copied > 0 {
            let info = connection.stream_info(mirror).await.map_err(failed)?;
            let copy = Copy {
                connection: &connection,
                mirror,
                missing: RefCell::new(missing),
                next: Cell::new(info.state.last_seq + 1),
            };
            let sources = json!([upstream.source]);
            set_field(&connection, mirror, ("sources", &sources), UPDATED_WITHIN).await?;
            let complete = until(*self.within, || copy.progress()).await;
            complete
                .map_err(|timed_out| failed(format!("{mirror} lacks messages: {timed_out}")))?;
            set_field(
                &connection,
                mirror,
                ("sources", &Value::Null),
                UPDATED_WITHIN,
            )
            .await?;
        }
        context.note(format!(
            "{} copied from {}",
            count(copied, "message"),
            upstream.name
        ));
        context.record(Event::TailCopied {
            stream: mirror.clone(),
            messages: copied,
        });
        Ok(())
    }
}

/// The former upstream of a mirror.
struct Upstream {
    name: String,
    /// To its cluster.
    connection: Connection,
    /// How another stream names it as its source.
    source: Value,
}

impl Upstream {
    async fn find(context: &DrillContext<'_>, mirror: &str) -> Outcome<Self> {
        let stream = context.stream(mirror)?;
        if stream.has_standby {
            let first = context.clusters.first();
            let connection = connect(first, first.client_urls()).await;
            return Ok(Self {
                name: format!("{mirror} in the first cluster"),
                connection: connection.map_err(not_run)?,
                source: upstream_in_first_cluster(mirror),
            });
        }
        let [upstream] = stream.source.upstreams() else {
            return Err(not_run(format!("{mirror} was not a mirror")));
        };
        Ok(Self {
            name: upstream.clone(),
            connection: context.connection().await?,
            source: json!({ "name": upstream }),
        })
    }
}

/// A copy in progress.
struct Copy<'a> {
    connection: &'a Connection,
    mirror: &'a str,
    /// The ids of the messages that have not arrived.
    missing: RefCell<BTreeSet<String>>,
    /// The next sequence of the mirror to look at. Publishers add messages, too.
    next: Cell<u64>,
}

impl Copy<'_> {
    /// Looks at the new messages of the mirror. The lag that servers report can be zero before they begin.
    async fn progress(&self) -> Probe<()> {
        match self.read_new().await {
            Ok(0) => Probe::Ready(()),
            Ok(missing) => {
                let missing = count(missing as u64, "message");
                Probe::Pending(format!("{missing} not copied yet"))
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    }

    /// Returns how many messages are still missing.
    async fn read_new(&self) -> Result<usize, RequestError> {
        let info = self.connection.stream_info(self.mirror).await?;
        let last = info.state.last_seq;
        let new = messages(self.connection, self.mirror, self.next.get()..=last).await?;
        self.next.set(last + 1);
        let mut missing = self.missing.borrow_mut();
        for message in new {
            missing.remove(message.id());
        }
        Ok(missing.len())
    }
}

/// Returns the ids of the messages that a mirror had not received when it was promoted.
async fn missing(
    connection: &Connection,
    mirror: &str,
    upstream: &Upstream,
    last_sequence: u64,
) -> Result<BTreeSet<String>, RequestError> {
    let name = upstream.source["name"].as_str().unwrap_or_default();
    let last = upstream.connection.stream_info(name).await?.state.last_seq;
    let mut later = messages(&upstream.connection, name, last_sequence + 1..=last).await?;
    // The upstream may have stored new messages when its region returned. The mirror has those already.
    if let Some(first_new) = connection.message_at(mirror, last_sequence + 1).await? {
        later.retain(|message| message.time_ns < first_new.time_ns);
    }
    let ids = later.iter().map(|message| message.id().to_owned());
    Ok(ids.collect())
}

async fn messages(
    connection: &Connection,
    stream: &str,
    sequences: RangeInclusive<u64>,
) -> Result<Vec<StoredMessage>, RequestError> {
    let messages = futures_util::stream::iter(sequences)
        .map(|sequence| connection.message_at(stream, sequence))
        .buffer_unordered(CONCURRENT_READS);
    let messages = messages.try_filter_map(async |message| Ok(message));
    messages.try_collect().await
}
