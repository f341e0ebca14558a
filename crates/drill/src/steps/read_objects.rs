//! Reads all objects of a bucket.

use lifeboat_wait::{Probe, until};

use super::prelude::*;
use super::read_bucket::wait_complete;
use crate::history::BucketObject;
use crate::model::StreamSource;
use lifeboat_model::internal::Digest;

/// Read all objects of a bucket, as a client does
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadObjects {
    /// Bucket
    bucket: At<String>,
    /// Time limit of each request [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for ReadObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "read all objects of bucket {}", self.bucket)
    }
}

impl Action for ReadObjects {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        object_bucket(scope, &self.bucket)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let (bucket, within) = (&*self.bucket, *self.within);
        let stream = format!("OBJ_{bucket}");
        wait_complete(context, &stream, within).await?;
        let connection = context.connection_to(&stream).await?;
        let names = until(within, || async {
            let listed = connection.list_objects(bucket).await;
            listed.map_or_else(|error| Probe::Pending(error.to_string()), Probe::Ready)
        });
        let mut objects = Vec::new();
        for name in names.await.map_err(failed)? {
            let content = until(within, || async {
                let read = connection.read_object(bucket, &name).await;
                read.map_or_else(|error| Probe::Pending(error.to_string()), Probe::Ready)
            });
            let content = content.await.map(|content| Digest::of(&content));
            let content = content.map_err(|error| error.to_string());
            objects.push(BucketObject { name, content });
        }
        context.note(format!("read {} objects of {bucket}", objects.len()));
        context.record(Event::ObjectsRead { stream, objects });
        Ok(())
    }
}

/// Checks that a bucket is an object bucket.
pub(super) fn object_bucket(scope: &Scope, bucket: &At<String>) -> Result<()> {
    let stream = scope.bucket(bucket, "OBJ_")?;
    if stream.source == StreamSource::Objects {
        return Ok(());
    }
    let message = format!(
        "the workload publishes to `{}`: add `objects = true`",
        stream.name
    );
    Err(bucket.error(message))
}
