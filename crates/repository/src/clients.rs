//! The clients of one store. They differ in how long they retry, and in whether they send checksums.
//!
//! A request that stalls or gets a 503 is repeated for three minutes. A continuous backup repeats its round instead,
//! unless the round has already taken over 20 seconds.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use lifeboat_wait::pause_for;
use object_store::ObjectStore;
use object_store::client::{HttpError, HttpErrorKind};
use parking_lot::Mutex;

use crate::error::{RepositoryError, Result};
use crate::location::{self, Tuning};

#[derive(Debug)]
pub(crate) struct Clients {
    location: String,
    /// Not every store accepts checksums, so they are sent only after one has asked for them.
    needs_checksums: AtomicBool,
    opened: Mutex<BTreeMap<Tuning, Arc<dyn ObjectStore>>>,
}

impl Clients {
    pub(crate) fn open(location: &str, creates: bool) -> Result<Self> {
        let tuning = Tuning {
            is_patient: true,
            has_checksums: false,
        };
        let first = (tuning, location::open(location, creates, tuning)?);
        Ok(Self {
            location: location.to_owned(),
            needs_checksums: AtomicBool::new(false),
            opened: Mutex::new(BTreeMap::from([first])),
        })
    }

    pub(crate) fn location(&self) -> &str {
        &self.location
    }

    pub(crate) fn get(&self, is_patient: bool) -> Result<Arc<dyn ObjectStore>> {
        let tuning = Tuning {
            is_patient: is_patient || !location::is_bucket(&self.location),
            has_checksums: self.needs_checksums.load(Ordering::Relaxed),
        };
        let mut opened = self.opened.lock();
        if let Some(client) = opened.get(&tuning) {
            return Ok(Arc::clone(client));
        }
        let client = location::open(&self.location, false, tuning)?;
        opened.insert(tuning, Arc::clone(&client));
        Ok(client)
    }

    /// Makes a request that writes. It is repeated with checksums if the store asks for them, as S3 does for a bucket with an
    /// object lock.
    pub(crate) async fn write<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let had_checksums = self.needs_checksums.load(Ordering::Relaxed);
        match request().await {
            Err(RepositoryError::Store { reason, .. })
                if !had_checksums
                    && self.location.starts_with("s3:")
                    && reason.contains("Content-MD5") =>
            {
                self.needs_checksums.store(true, Ordering::Relaxed);
                request().await
            }
            other => other,
        }
    }
}

/// Repeats a request after a reset or a timeout. The client does that only for idempotent requests, and counts neither a
/// conditional write nor a bulk deletion as such.
pub(crate) async fn repeat_interrupted<T, F: Future<Output = object_store::Result<T>>>(
    is_patient: bool,
    request: impl Fn() -> F,
) -> object_store::Result<T> {
    let retries = Tuning::retries(is_patient);
    let deadline = Instant::now() + retries.retry_timeout;
    let mut pause = retries.backoff.init_backoff;
    for _ in 0..retries.max_retries {
        match request().await {
            Err(error) if is_interrupted(&error) && Instant::now() < deadline => {}
            result => return result,
        }
        pause_for(pause).await;
        pause = retries.backoff.max_backoff.min(pause * 2);
    }
    request().await
}

fn is_interrupted(error: &object_store::Error) -> bool {
    std::iter::successors(error.source(), |&cause| cause.source())
        .filter_map(|cause| cause.downcast_ref::<HttpError>())
        .any(|cause| {
            matches!(
                cause.kind(),
                HttpErrorKind::Timeout | HttpErrorKind::Interrupted
            )
        })
}
