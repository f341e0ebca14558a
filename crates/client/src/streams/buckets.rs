//! Reads and writes key-value and object store buckets like applications do, through the client library.

use std::collections::BTreeSet;
use std::time::Duration;

use async_nats::jetstream::{self, Context, object_store::ObjectStore};
use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _};
use serde::Deserialize;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;

/// The timeout for reading a key-value bucket.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for writing or reading an object.
const OBJECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of keys that are read concurrently.
const MAX_IN_FLIGHT: usize = 16;

/// A key of a bucket with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketEntry {
    /// The key.
    pub key: String,
    /// The revision: the sequence in the stream of the bucket.
    pub revision: u64,
    /// The value.
    pub value: Bytes,
}

/// The part of an object's metadata that all client libraries write alike.
#[derive(Deserialize)]
struct ObjectEntry {
    name: String,
    #[serde(default)]
    deleted: bool,
}

impl Connection {
    /// Reads all keys of a bucket with their values.
    ///
    /// # Errors
    /// With the error of the client library, or after the timeout.
    pub async fn read_bucket(&self, bucket: &str) -> Result<Vec<BucketEntry>> {
        let what = format!("bucket {bucket}");
        with_timeout(&what, BUCKET_TIMEOUT, async {
            let store = self.jetstream().get_key_value(bucket).await;
            let store = store.map_err(RequestError::disconnected(&what))?;
            let keys = store.keys().await;
            let keys = keys.map_err(RequestError::disconnected(&what))?;
            // A key that is written during the listing is listed again.
            let keys: Result<BTreeSet<String>, _> = keys.try_collect().await;
            let keys = keys.map_err(RequestError::disconnected(&what))?;
            let entries = futures_util::stream::iter(keys)
                .map(|key| store.entry(key))
                .buffered(MAX_IN_FLIGHT);
            let entries: Result<Vec<_>, _> = entries.try_collect().await;
            let entries = entries.map_err(RequestError::disconnected(&what))?;
            // A key that was deleted after the listing has no entry.
            let entries = entries.into_iter().flatten().map(|entry| BucketEntry {
                key: entry.key,
                revision: entry.revision,
                value: entry.value,
            });
            Ok(entries.collect())
        })
        .await
    }

    /// Writes an object to a bucket.
    ///
    /// # Errors
    /// With the error of the client library, or after the timeout.
    pub async fn put_object(&self, bucket: &str, name: &str, content: &Bytes) -> Result<()> {
        let what = format!("object {name} of bucket {bucket}");
        with_timeout(&what, OBJECT_TIMEOUT, async {
            let store = self.object_store(bucket).await?;
            let put = store.put(name, &mut content.as_ref()).await;
            put.map(drop).map_err(RequestError::disconnected(&what))
        })
        .await
    }

    /// Returns the names of a bucket's objects.
    ///
    /// # Errors
    /// With the error of the client library, or after the timeout.
    pub async fn list_objects(&self, bucket: &str) -> Result<Vec<String>> {
        let what = format!("bucket {bucket}");
        with_timeout(&what, OBJECT_TIMEOUT, async {
            // The client library rejects the empty time with which nats-py marks a deleted object.
            let stream = format!("OBJ_{bucket}");
            let prefix = format!("$O.{bucket}.M.");
            let mut pages = self.subject_pages(&stream, 0);
            let mut names = BTreeSet::new();
            while let Some(mut subjects) = pages.next().await? {
                subjects.retain(|subject| subject.starts_with(&prefix));
                for batch in subjects.chunks(MAX_IN_FLIGHT) {
                    let requests = batch
                        .iter()
                        .map(|subject| self.last_message(&stream, subject));
                    for message in try_join_all(requests).await?.into_iter().flatten() {
                        let object: ObjectEntry = serde_json::from_slice(&message.payload)
                            .map_err(RequestError::unreadable(&what))?;
                        names.extend((!object.deleted).then_some(object.name));
                    }
                }
            }
            Ok(Vec::from_iter(names))
        })
        .await
    }

    /// Reads a complete object of a bucket. The client library verifies its digest at the end.
    ///
    /// # Errors
    /// With the error of the client library, or after the timeout.
    pub async fn read_object(&self, bucket: &str, name: &str) -> Result<Bytes> {
        let what = format!("object {name} of bucket {bucket}");
        with_timeout(&what, OBJECT_TIMEOUT, async {
            let object = self.object_store(bucket).await?.get(name).await;
            let mut object = object.map_err(RequestError::disconnected(&what))?;
            let mut content = Vec::new();
            let read = object.read_to_end(&mut content).await;
            read.map_err(RequestError::disconnected(&what))?;
            Ok(Bytes::from(content))
        })
        .await
    }

    fn jetstream(&self) -> Context {
        jetstream::with_prefix(self.client().clone(), self.api_prefix())
    }

    async fn object_store(&self, bucket: &str) -> Result<ObjectStore> {
        let store = self.jetstream().get_object_store(bucket).await;
        store.map_err(RequestError::disconnected(&format!("bucket {bucket}")))
    }
}

async fn with_timeout<T>(
    what: &str,
    within: Duration,
    operation: impl Future<Output = Result<T>>,
) -> Result<T> {
    let result = timeout(within, operation).await;
    result.unwrap_or_else(|_| Err(RequestError::timed_out(what, within)))
}
