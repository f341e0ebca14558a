//! Requests to a store. Each transfers a bounded number of bytes, so that it fits into the memory and into a timeout.

use std::error::Error as _;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use lifeboat_wait::pause_for;
use object_store::path::Path as Key;
use object_store::{Error, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode};
use tokio::io::AsyncReadExt as _;
use tracing::debug;

use crate::clients::{Clients, repeat_interrupted};
use crate::error::{RepositoryError, Result, credentials_advice, describe};

/// The bytes of a request that reads. Several are in memory at once.
const READ_BYTES: u64 = 2 << 20;
/// The bytes of a request that writes. S3 needs at least 5 MiB for a part of an upload.
pub(crate) const CHUNK_BYTES: u64 = 8 << 20;
/// The most parts of an upload to S3.
const MAX_CHUNKS: u64 = 10_000;
/// The largest document: a point of streams with many millions of gaps.
const MAX_DOCUMENT_BYTES: u64 = 256 << 20;
/// The time without a first response after which it is checked whether the store can be reached.
const PROBE_AFTER: Duration = Duration::from_secs(1);
/// The number of objects in one response to a list.
const PAGE: u64 = 1000;
/// The number of small objects that are requested at the same time.
pub(crate) const PARALLEL: usize = 8;

#[derive(Debug, Clone)]
pub(crate) struct Store {
    clients: Arc<Clients>,
    /// Whether requests outlast stalls and minutes of errors.
    pub(crate) is_patient: bool,
    requests: Arc<AtomicU64>,
}

/// The name and the size of an object.
pub(crate) type Listed = (String, u64);

impl Store {
    pub(crate) fn open(location: &str, creates: bool) -> Result<Self> {
        Ok(Self {
            clients: Arc::new(Clients::open(location, creates)?),
            is_patient: true,
            requests: Arc::default(),
        })
    }

    pub(crate) fn location(&self) -> &str {
        self.clients.location()
    }

    fn objects(&self) -> Result<Arc<dyn ObjectStore>> {
        self.clients.get(self.is_patient)
    }

    /// Like [`Store::read`]. It does not wait for a store that can't be reached at all, because its address may be wrong.
    pub(crate) async fn read_first(&self, name: &str) -> Result<Option<Bytes>> {
        let probe = async {
            pause_for(PROBE_AFTER).await;
            let error = self
                .clients
                .get(false)
                .ok()?
                .head(&Key::from(name))
                .await
                .err()?;
            is_unreachable(&error).then(|| self.begin("reading", name)(error))
        };
        tokio::select! {
            read = self.read(name) => read,
            Some(error) = probe => Err(error),
        }
    }

    /// Returns the number of requests so far, without retries.
    pub(crate) fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Counts a request. Returns the conversion of its error.
    fn begin(&self, doing: &str, name: &str) -> impl Fn(Error) -> RepositoryError + use<> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        debug!(doing, name, "request to the store");
        let doing = format!("{doing} {}/{name}", self.location().trim_end_matches('/'));
        move |error| RepositoryError::Store {
            doing: doing.clone(),
            reason: describe(&error),
        }
    }

    /// Reads a small object, if it exists.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        let failed = self.begin("reading", name);
        let response = match self.objects()?.get(&Key::from(name)).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            response => response.map_err(&failed)?,
        };
        if response.meta.size > MAX_DOCUMENT_BYTES {
            return Err(RepositoryError::damaged(name, "is larger than 256 MiB"));
        }
        response.bytes().await.map(Some).map_err(failed)
    }

    /// Creates an object. Returns `false` if it exists, also from an earlier attempt of this request, or if another request for it is in progress.
    pub(crate) async fn create(&self, name: &str, content: Bytes) -> Result<bool> {
        if content.len() as u64 > MAX_DOCUMENT_BYTES {
            let reason =
                format!("{name} would exceed 256 MiB; use several repositories for these streams");
            return Err(RepositoryError::Refused(reason));
        }
        let create = || async {
            let (failed, key) = (self.begin("creating", name), Key::from(name));
            let objects = self.objects()?;
            let put = || objects.put_opts(&key, content.clone().into(), PutMode::Create.into());
            match repeat_interrupted(self.is_patient, put).await {
                Ok(_) => Ok(true),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
                Err(error) => Err(failed(error)),
            }
        };
        self.clients.write(create).await
    }

    /// Creates an object that only one process may create.
    pub(crate) async fn commit(&self, name: &str, content: Bytes) -> Result<()> {
        // A request that is retried can find what its first attempt has written.
        if self.create(name, content.clone()).await? || self.read(name).await? == Some(content) {
            return Ok(());
        }
        Err(RepositoryError::Conflict(name.to_owned()))
    }

    /// Gives an object another name. In a directory, that copies nothing, and syncs only the names.
    pub(crate) async fn rename(&self, from: &str, to: &str) -> Result<()> {
        let failed = self.begin("writing", to);
        let objects = self.objects()?;
        objects
            .rename(&Key::from(from), &Key::from(to))
            .await
            .map_err(failed)
    }

    /// Uploads a file.
    pub(crate) async fn upload(&self, name: &str, path: &Path, bytes: u64) -> Result<()> {
        self.clients
            .write(|| self.send_file(name, path, bytes))
            .await
    }

    async fn send_file(&self, name: &str, path: &Path, bytes: u64) -> Result<()> {
        let file = tokio::fs::File::open(path).await;
        let mut file = file.map_err(RepositoryError::io("opening", path))?;
        let (failed, key) = (self.begin("writing", name), Key::from(name));
        let size = CHUNK_BYTES.max(bytes.div_ceil(MAX_CHUNKS));
        if bytes <= size {
            let content = read_chunk(&mut file, path, bytes).await?;
            return self
                .objects()?
                .put(&key, content.into())
                .await
                .map(drop)
                .map_err(failed);
        }
        // One chunk that fails would cost all the others.
        let mut upload = self
            .clients
            .get(true)?
            .put_multipart(&key)
            .await
            .map_err(failed)?;
        let sent = self
            .send_chunks(name, &mut *upload, &mut file, path, size)
            .await;
        if sent.is_err() {
            let _aborted = upload.abort().await;
        }
        sent
    }

    async fn send_chunks(
        &self,
        name: &str,
        upload: &mut dyn MultipartUpload,
        file: &mut tokio::fs::File,
        path: &Path,
        size: u64,
    ) -> Result<()> {
        let mut chunk = read_chunk(file, path, size).await?;
        loop {
            let failed = self.begin("writing", name);
            if chunk.is_empty() {
                return upload.complete().await.map(drop).map_err(failed);
            }
            let (sent, next) =
                tokio::join!(upload.put_part(chunk.into()), read_chunk(file, path, size));
            sent.map_err(failed)?;
            chunk = next?;
        }
    }

    /// Reads one of the [`chunks_of`] an object.
    pub(crate) async fn read_range(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        let failed = self.begin("reading", name);
        match self
            .objects()?
            .get_range(&Key::from(name), range.clone())
            .await
        {
            Err(Error::NotFound { .. }) => Err(RepositoryError::missing(name)),
            Ok(chunk) if chunk.len() as u64 != range.end - range.start => {
                Err(RepositoryError::damaged(name, "has changed its size"))
            }
            response => response.map_err(failed),
        }
    }

    /// Returns the size of an object, if it exists.
    pub(crate) async fn size(&self, name: &str) -> Result<Option<u64>> {
        let failed = self.begin("reading", name);
        match self.objects()?.head(&Key::from(name)).await {
            Err(Error::NotFound { .. }) => Ok(None),
            response => Ok(Some(response.map_err(failed)?.size)),
        }
    }

    /// Lists the objects below a directory whose names come after `after`, in any order.
    pub(crate) fn list(
        &self,
        directory: &str,
        after: &str,
    ) -> impl Stream<Item = Result<Listed>> + use<> {
        let (failed, requests) = (self.begin("listing", directory), Arc::clone(&self.requests));
        let listed = match (self.objects(), after) {
            (Ok(objects), "") => objects.list(Some(&Key::from(directory))),
            (Ok(objects), _) => {
                objects.list_with_offset(Some(&Key::from(directory)), &Key::from(after))
            }
            (Err(error), _) => {
                let (store, source) = ("client", error.into());
                stream::iter([Err(Error::Generic { store, source })]).boxed()
            }
        };
        listed
            .zip(stream::iter(1..))
            .map(move |(object, number): (_, u64)| {
                requests.fetch_add(u64::from(number % PAGE == 0), Ordering::Relaxed);
                let object = object.map_err(&failed)?;
                Ok((object.location.to_string(), object.size))
            })
    }

    /// Whether the location has no object.
    pub(crate) async fn is_empty(&self) -> Result<bool> {
        let failed = self.begin("listing", "");
        let top = self
            .objects()?
            .list_with_delimiter(None)
            .await
            .map_err(failed)?;
        let mut directories = top.common_prefixes.iter();
        // The console of S3 creates a folder as an empty object with its name.
        let is_folder =
            |object: &ObjectMeta| object.size == 0 && object.location.as_ref().is_empty();
        Ok(top.objects.iter().all(is_folder)
            && directories.all(|name| name.as_ref() == "lost+found"))
    }

    /// Deletes objects, if they exist.
    pub(crate) async fn delete(&self, names: Vec<String>) -> Result<()> {
        let Some(failed) = names.first().map(|first| self.begin("deleting", first)) else {
            return Ok(());
        };
        let objects = self.objects()?;
        let keys: Vec<_> = names.into_iter().map(Key::from).collect();
        let delete = || {
            let keys = stream::iter(keys.clone()).map(Ok).boxed();
            let deleted = objects.delete_stream(keys).map(|deleted| match deleted {
                Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(error),
            });
            deleted.try_collect()
        };
        repeat_interrupted(self.is_patient, delete)
            .await
            .map_err(failed)
    }
}

/// Whether a request got no connection, be it refused or timed out, or no response from the metadata service.
///
/// In a container on EC2, that service can accept the connection while its response is dropped.
fn is_unreachable(error: &Error) -> bool {
    let needs_credentials = credentials_advice(&error.to_string()).is_some();
    std::iter::successors(error.source(), |&cause| cause.source())
        .filter_map(|cause| cause.downcast_ref::<reqwest::Error>())
        .any(|cause| cause.is_connect() || (needs_credentials && cause.is_timeout()))
}

/// Divides an object of this size into requests.
pub(crate) fn chunks_of(bytes: u64) -> impl Iterator<Item = Range<u64>> {
    (0..bytes.div_ceil(READ_BYTES))
        .map(move |chunk| chunk * READ_BYTES..bytes.min((chunk + 1) * READ_BYTES))
}

async fn read_chunk(file: &mut tokio::fs::File, path: &Path, size: u64) -> Result<Bytes> {
    let mut chunk = Vec::with_capacity(usize::try_from(size).unwrap_or(0));
    let read = file.take(size).read_to_end(&mut chunk).await;
    read.map_err(RepositoryError::io("reading", path))?;
    Ok(chunk.into())
}
