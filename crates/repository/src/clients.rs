//! The clients of one store. They differ in how long they retry, and in whether they send checksums.
//!
//! A request that stalls or gets a 503 is repeated for three minutes. A continuous backup repeats its round instead,
//! unless the round has already taken over 20 seconds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use object_store::ObjectStore;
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
