//! Reads the usage and limits of an account.

use std::collections::BTreeMap;
use std::time::Instant;

use lifeboat_wait::pause_for;
use serde::Deserialize;
use serde_json::json;

use crate::error::{RequestError, Result};
use crate::transport::calls::RETRY_PAUSE;
use crate::transport::connection::Connection;

/// The usage and limits of an account.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct AccountTotals {
    /// Usage and limits of the whole account.
    #[serde(flatten)]
    pub usage: Usage,
    /// Usage and limits by number of replicas (`R1`, `R3`), for accounts with tiers. For these accounts, the
    /// limits in `usage` are zero.
    pub tiers: BTreeMap<String, Usage>,
    /// The API of the server.
    pub api: ApiInfo,
}

/// The JetStream API of a server.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default)]
pub struct ApiInfo {
    /// The API level (ADR-44), or 0 before 2.11.
    pub level: u64,
}

/// Usage and limits of an account, or of one of its tiers.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default)]
pub struct Usage {
    /// Number of streams, including those without a leader.
    pub streams: u64,
    /// Number of consumers.
    pub consumers: u64,
    /// Bytes of file storage in all replicas.
    pub storage: u64,
    /// Bytes of memory storage in all replicas.
    pub memory: u64,
    /// Bytes of file storage that streams reserve with `max_bytes`.
    pub reserved_storage: u64,
    /// Bytes of memory storage that streams reserve with `max_bytes`.
    pub reserved_memory: u64,
    /// The limits.
    pub limits: AccountLimits,
}

/// The limits of an account; -1 means unlimited.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(default)]
pub struct AccountLimits {
    /// Bytes of memory storage.
    pub max_memory: i64,
    /// Bytes of file storage.
    pub max_storage: i64,
    /// Number of streams.
    pub max_streams: i64,
    /// Number of consumers of a stream.
    pub max_consumers: i64,
    /// Whether every stream must set `max_bytes`.
    pub max_bytes_required: bool,
}

impl Default for AccountLimits {
    fn default() -> Self {
        Self {
            max_memory: -1,
            max_storage: -1,
            max_streams: -1,
            max_consumers: -1,
            max_bytes_required: false,
        }
    }
}

impl Connection {
    /// Returns the usage and limits of the account, as reported by the meta leader.
    ///
    /// # Errors
    /// [`crate::RequestError::Rejected`] when JetStream is not enabled for the account.
    pub async fn account_totals(&self) -> Result<AccountTotals> {
        self.read("INFO", &json!({})).await
    }

    /// Like [`Self::account_totals`], for an account that can be new to the servers. They load it from its JWT at its first use,
    /// and until then they can respond that it has no JetStream.
    pub async fn wait_account_totals(&self) -> Result<AccountTotals> {
        let deadline = Instant::now() + self.request_timeout();
        loop {
            let totals = self.account_totals().await;
            let can_be_loading = totals.as_ref().is_err_and(RequestError::is_not_enabled)
                && self.settings().login.has_key();
            if !can_be_loading || deadline <= Instant::now() {
                return totals;
            }
            tracing::debug!("waiting for JetStream of the account");
            pause_for(RETRY_PAUSE).await;
        }
    }

    /// Returns the usage and limits of the account, and the sorted names of its streams.
    ///
    /// # Errors
    /// See [`Connection::account_totals`].
    pub async fn account_overview(&self) -> Result<(AccountTotals, Vec<String>)> {
        let totals = self.account_totals().await?;
        let mut names = self.stream_names().await?;
        names.sort_unstable();
        // If a stream is created while the pages are read, a name may be on two of them.
        names.dedup();
        Ok((totals, names))
    }
}
