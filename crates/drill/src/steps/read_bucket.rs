//! Reads all keys of a key-value bucket.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use crate::environment::{replicas_complete, running_members};
use crate::history::BucketValue;
use lifeboat_model::internal::Digest;

/// Read all keys of a key-value bucket, as a client does
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadBucket {
    /// Bucket
    bucket: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for ReadBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read all keys of bucket {}", self.bucket)
    }
}

impl Action for ReadBucket {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.bucket(&self.bucket, "KV_").map(drop)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let bucket = &*self.bucket;
        let stream = format!("KV_{bucket}");
        context.record(Event::BucketReadStarted {
            stream: stream.clone(),
        });
        // Any replica may respond, and one that is behind returns older values.
        wait_complete(context, &stream, *self.within).await?;
        let connection = context.connection_to(&stream).await?;
        let entries = until(*self.within, || async {
            let read = connection.read_bucket(bucket).await;
            read.map_or_else(|error| Probe::Pending(error.to_string()), Probe::Ready)
        });
        let entries = entries.await.map_err(failed)?;
        context.note(format!("read {} keys of {bucket}", entries.len()));
        let values = entries.into_iter().map(|entry| BucketValue {
            subject: format!("$KV.{bucket}.{}", entry.key),
            sequence: entry.revision,
            payload: Digest::of(&entry.value),
        });
        let values = values.collect();
        context.record(Event::BucketReadFinished { stream, values });
        Ok(())
    }
}

/// Waits until all running replicas of a stream are complete.
pub(super) async fn wait_complete(
    context: &DrillContext<'_>,
    stream: &str,
    within: Duration,
) -> Outcome {
    let spec = &context.any_stream(stream)?;
    let complete = until(within, || async {
        match context.cluster().stream_members(stream).await {
            Ok(members) => {
                let running = running_members(context.cluster(), &members).len();
                replicas_complete(context.cluster(), spec, running).await
            }
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    complete.await.map_err(failed)
}
