//! The requests that a point or an incident stores. They name users, addresses and consumers, so they are encrypted like messages.

use std::io::{self, Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::error::{RepositoryError, Result};
use crate::keys::{Identities, Recipients};
use lifeboat_model::internal::accident::Request;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum StoredRequests {
    Plain(Vec<Request>),
    /// The same JSON as a file of age, in Base64.
    Encrypted(String),
}

impl Default for StoredRequests {
    fn default() -> Self {
        Self::Plain(Vec::new())
    }
}

impl StoredRequests {
    pub(crate) fn seal(requests: Vec<Request>, recipients: &Recipients) -> Result<Self> {
        if requests.is_empty() || recipients.is_empty() {
            return Ok(Self::Plain(requests));
        }
        let encrypt = || {
            let mut writer = recipients.encrypt(Vec::new())?;
            writer.write_all(&serde_json::to_vec(&requests)?)?;
            writer.finish()
        };
        let sealed: io::Result<_> = encrypt();
        let sealed = sealed.map_err(RepositoryError::io("encrypting", "requests".as_ref()))?;
        Ok(Self::Encrypted(STANDARD.encode(sealed)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Plain(requests) if requests.is_empty())
    }

    /// Returns nothing if none of the keys opens them.
    pub(crate) fn open(&self, identities: &Identities) -> Option<Vec<Request>> {
        match self {
            Self::Plain(requests) => Some(requests.clone()),
            Self::Encrypted(text) => {
                let sealed = STANDARD.decode(text).ok()?;
                let mut json = Vec::new();
                identities
                    .decrypt(&sealed[..])
                    .ok()?
                    .read_to_end(&mut json)
                    .ok()?;
                serde_json::from_slice(&json).ok()
            }
        }
    }
}
