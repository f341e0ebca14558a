//! Stores objects in an object bucket.

use bytes::Bytes;

use super::prelude::*;
use super::read_objects::object_bucket;
use lifeboat_model::internal::Digest;
use lifeboat_spec::internal::Size;

const MAX_OBJECTS: u64 = 10_000;
/// Objects are kept in memory.
const MAX_BYTES: u64 = 64 << 20;

/// Store objects with random content in an object bucket
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PutObjects {
    /// Bucket
    bucket: At<String>,
    /// Number of objects
    #[schemars(range(min = 1, max = MAX_OBJECTS))]
    objects: At<u64>,
    /// Size of each object, at most 64MiB
    size: At<Size>,
}

impl fmt::Display for PutObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (objects, size) = (&self.objects, &self.size);
        write!(
            f,
            "store {objects} objects of {size} in bucket {}",
            self.bucket
        )
    }
}

impl Action for PutObjects {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.objects.in_range(1..=MAX_OBJECTS, "objects")?;
        if self.size.bytes() > MAX_BYTES {
            return Err(self
                .size
                .error("the object size exceeds the limit of 64 MiB"));
        }
        object_bucket(scope, &self.bucket)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let connection = context
            .connection_to(&format!("OBJ_{}", self.bucket))
            .await?;
        for _ in 0..*self.objects {
            let number = context.numbers.objects.next();
            let name = format!("object-{number}");
            let seed = context.recorder.seed ^ number.rotate_left(32);
            let mut content = vec![0; usize::try_from(self.size.bytes()).unwrap_or_default()];
            fastrand::Rng::with_seed(seed).fill(&mut content);
            let content = Bytes::from(content);
            let put = connection.put_object(&self.bucket, &name, &content).await;
            put.map_err(failed)?;
            context.record(Event::ObjectPut {
                stream: format!("OBJ_{}", self.bucket),
                name,
                content: Digest::of(&content),
            });
        }
        Ok(())
    }
}
