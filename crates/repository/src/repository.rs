//! Opens and creates repositories.

use std::time::Duration;

use lifeboat_wait::pause_for;
use serde::{Deserialize, Serialize};

use crate::document;
use crate::error::{RepositoryError, Result};
use crate::keys::Recipients;
use crate::store::Store;

const SETTINGS: &str = "repository.json";
/// How often a repository is tried to be created, and by how much each pause is longer than the last.
const CREATIONS: u32 = 5;
const CREATION_PAUSE: Duration = Duration::from_millis(200);

#[derive(Serialize, Deserialize)]
struct Settings {
    recipients: Vec<String>,
}

/// A repository: the restore points of one account.
#[derive(Debug, Clone)]
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) recipients: Recipients,
}

impl Repository {
    /// Opens the repository in a directory, or at `s3://`, `gs://` or `az://` with a bucket and a prefix. The credentials come
    /// from the environment.
    ///
    /// # Errors
    /// If the location has no repository or can't be read.
    pub async fn open(location: &str) -> Result<Self> {
        let store = Store::open(location, false)?;
        let Some(text) = store.read_first(SETTINGS).await? else {
            return Err(match document::POINTS.list(&store).await?.is_empty() {
                true => RepositoryError::InvalidInput(format!(
                    "{location} has no repository; `lifeboat backup account --repo` creates one"
                )),
                false => RepositoryError::Refused(format!(
                    "{location} has points, but no {SETTINGS}; copy it from a new repository with the same recipients"
                )),
            });
        };
        let settings: Settings = document::decode(SETTINGS, &text)?;
        let recipients = Recipients::parse(&settings.recipients)?;
        Ok(Self { store, recipients })
    }

    /// Opens a repository for writing, and creates it if the location is empty. Without `recipients`, those of an existing
    /// one apply.
    ///
    /// # Errors
    /// If the location has other objects, the repository has other recipients, or the store can't reject a second writer.
    pub async fn open_or_create(location: &str, recipients: &Recipients) -> Result<Self> {
        let store = Store::open(location, true)?;
        let refused = |reason: &str| Err(RepositoryError::Refused(format!("{location} {reason}")));
        let mut text = store.read_first(SETTINGS).await?;
        // S3 rejects a creation while another one is in progress, which can fail too.
        for attempt in 0..CREATIONS {
            if text.is_some() {
                break;
            }
            pause_for(CREATION_PAUSE * attempt).await;
            let is_empty = store.is_empty().await?;
            if is_empty {
                let recipients = recipients.texts();
                let settings = document::encode(SETTINGS, &Settings { recipients })?;
                store.create(SETTINGS, settings).await?;
            }
            text = store.read(SETTINGS).await?;
            if text.is_none() && !is_empty {
                return refused("is not empty and has no repository.json; choose another location");
            }
        }
        let text = text.ok_or_else(|| RepositoryError::Conflict(SETTINGS.to_owned()))?;
        let settings: Settings = document::decode(SETTINGS, &text)?;
        if !recipients.is_empty() && recipients.texts() != settings.recipients {
            return refused(match settings.recipients.is_empty() {
                true => "is not encrypted; use a new location for an encrypted repository",
                false => "is encrypted to other recipients; use a new location to change them",
            });
        }
        if store.create(SETTINGS, text).await? {
            return refused(
                "ignores `If-None-Match`, so that two writers could overwrite each other; use another store",
            );
        }
        let recipients = Recipients::parse(&settings.recipients)?;
        Ok(Self { store, recipients })
    }

    /// Writes the settings again if something has removed them. Returns whether it did.
    pub(crate) async fn repair_settings(&self) -> Result<bool> {
        let recipients = self.recipients.texts();
        match document::read::<Settings>(&self.store, SETTINGS).await? {
            Some(settings) if settings.recipients == recipients => Ok(false),
            Some(_) => Err(RepositoryError::Refused(format!(
                "{} has other recipients now; check them, and start the backup again",
                self.location()
            ))),
            None => {
                (self.store)
                    .create(
                        SETTINGS,
                        document::encode(SETTINGS, &Settings { recipients })?,
                    )
                    .await
            }
        }
    }

    /// Returns this repository with requests that outlast minutes of errors, or that fail soon.
    pub(crate) fn with_patience(&self, is_patient: bool) -> Self {
        let mut repository = self.clone();
        repository.store.is_patient = is_patient;
        repository
    }

    /// Returns the location.
    pub fn location(&self) -> &str {
        self.store.location()
    }

    /// Whether exports need a private key.
    pub fn is_encrypted(&self) -> bool {
        !self.recipients.is_empty()
    }

    /// Returns the number of requests to the store so far, without retries.
    pub fn requests(&self) -> u64 {
        self.store.requests()
    }
}
