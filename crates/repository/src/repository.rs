//! Opens and creates repositories.

use std::time::Duration;

use bytes::Bytes;
use lifeboat_wait::pause_for;
use serde::{Deserialize, Serialize};

use crate::document::{self, RECIPIENTS};
use crate::error::{RepositoryError, Result};
use crate::keys::Recipients;
use crate::point::Version;
use crate::store::Store;

pub(crate) const SETTINGS: &str = "repository.json";
/// The two directories in the repository of a system.
pub(crate) const SYSTEM: &str = "system";
pub(crate) const ACCOUNTS: &str = "accounts";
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
    /// Those of new parts.
    pub(crate) recipients: Recipients,
    /// Those before each change, oldest first.
    earlier_recipients: Vec<Recipients>,
}

/// Returns the name of the document with the recipients after this many changes.
fn settings_name(changes: usize) -> String {
    match changes {
        0 => String::from(SETTINGS),
        _ => RECIPIENTS.name(changes as u64),
    }
}

fn encode_settings(name: &str, recipients: &Recipients) -> Result<Bytes> {
    let recipients = recipients.texts();
    document::encode(name, &Settings { recipients })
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
            let is_system = matches!(
                store.size(&format!("{SYSTEM}/{SETTINGS}")).await,
                Ok(Some(_))
            );
            return Err(match document::POINTS.list(&store).await?.is_empty() {
                true if is_system => RepositoryError::OfSystem(location.to_owned()),
                true => RepositoryError::InvalidInput(format!(
                    "{location} has no repository; `lifeboat backup account --repo` creates one"
                )),
                false => RepositoryError::Refused(format!(
                    "{location} has points, but no {SETTINGS}; copy it from a new repository with the same recipients"
                )),
            });
        };
        Self::with_settings(store, &text).await
    }

    async fn with_settings(store: Store, text: &[u8]) -> Result<Self> {
        let settings: Settings = document::decode(SETTINGS, text)?;
        let mut repository = Self {
            recipients: Recipients::parse(&settings.recipients)?,
            earlier_recipients: Vec::new(),
            store,
        };
        while let Some(next) = repository.next_recipients().await? {
            repository.push_recipients(next);
        }
        Ok(repository)
    }

    fn next_settings(&self) -> String {
        settings_name(self.earlier_recipients.len() + 1)
    }

    /// Reads the change of recipients that follows the known ones.
    async fn next_recipients(&self) -> Result<Option<Recipients>> {
        if !self.is_encrypted() {
            return Ok(None);
        }
        let name = self.next_settings();
        match document::read::<Settings>(&self.store, &name).await? {
            Some(next) if next.recipients.is_empty() => {
                Err(RepositoryError::damaged(&name, "has no recipient"))
            }
            next => next
                .map(|next| Recipients::parse(&next.recipients))
                .transpose(),
        }
    }

    fn push_recipients(&mut self, next: Recipients) {
        (self.earlier_recipients).push(std::mem::replace(&mut self.recipients, next));
    }

    /// Replaces the recipients of an encrypted repository, and returns whether they differ. The next point saves its streams
    /// in full, so that the new keys alone restore it. Earlier points still need the earlier keys.
    ///
    /// # Errors
    /// If the repository is not encrypted, there is no recipient, or the store can't be written.
    pub async fn change_recipients(&mut self, recipients: &Recipients) -> Result<bool> {
        if !self.is_encrypted() || recipients.is_empty() {
            return Err(RepositoryError::Refused(format!(
                "the encryption of {} can't be turned on or off; use a new location",
                self.location()
            )));
        }
        if recipients.texts() == self.recipients.texts() {
            return Ok(false);
        }
        let name = self.next_settings();
        self.store
            .commit(&name, encode_settings(&name, recipients)?)
            .await?;
        self.push_recipients(recipients.clone());
        Ok(true)
    }

    fn all_recipients(&self) -> impl Iterator<Item = &Recipients> {
        self.earlier_recipients.iter().chain([&self.recipients])
    }

    /// Returns what a new version records about its recipients.
    pub(crate) fn recipients_digest(&self) -> Option<(usize, String)> {
        let changes = self.earlier_recipients.len();
        (changes > 0).then(|| (changes, self.recipients.digest()))
    }

    /// Returns the recipients of a version, unless their document is gone.
    pub(crate) fn recipients_of(&self, version: &Version) -> Option<&Recipients> {
        let Some((changes, digest)) = &version.recipients else {
            return self.all_recipients().next();
        };
        // The same keys can have been used before others, which must not hide the loss of a later change.
        let first = self.earlier_recipients.len().min(*changes);
        self.all_recipients()
            .skip(first)
            .find(|one| *digest == one.digest())
    }

    /// Fails if another command has changed the recipients. A writer follows no such change, because any key that may write
    /// to the store can make one.
    pub(crate) async fn check_recipients(&self) -> Result<()> {
        match self.next_recipients().await? {
            Some(_) => Err(self.other_recipients()),
            None => Ok(()),
        }
    }

    fn other_recipients(&self) -> RepositoryError {
        RepositoryError::Refused(format!(
            "{} has other recipients now; check them, and start the backup again",
            self.location()
        ))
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
                store
                    .create(SETTINGS, encode_settings(SETTINGS, recipients)?)
                    .await?;
            }
            text = store.read(SETTINGS).await?;
            if text.is_none() && !is_empty {
                return refused("is not empty and has no repository.json; choose another location");
            }
        }
        let text = text.ok_or_else(|| RepositoryError::Conflict(SETTINGS.to_owned()))?;
        let repository = Self::with_settings(store, &text).await?;
        if !recipients.is_empty() && recipients.texts() != repository.recipients.texts() {
            return refused(match repository.recipients.is_empty() {
                true => "is not encrypted; use a new location for an encrypted repository",
                false => {
                    "is encrypted to other recipients; to replace them by these, add --change-recipients"
                }
            });
        }
        if repository.store.create(SETTINGS, text).await? {
            return refused(
                "ignores `If-None-Match`, so that two writers could overwrite each other; use another store",
            );
        }
        Ok(repository)
    }

    /// Writes the settings again if something has removed them. Returns whether it did.
    pub(crate) async fn repair_settings(&self) -> Result<bool> {
        self.check_recipients().await?;
        let mut has_written = false;
        for (changes, recipients) in self.all_recipients().enumerate() {
            let name = settings_name(changes);
            match document::read::<Settings>(&self.store, &name).await? {
                Some(settings) if settings.recipients == recipients.texts() => {}
                Some(_) => return Err(self.other_recipients()),
                None => {
                    has_written |= self
                        .store
                        .create(&name, encode_settings(&name, recipients)?)
                        .await?
                }
            }
        }
        Ok(has_written)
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
