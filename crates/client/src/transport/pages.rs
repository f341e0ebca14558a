//! Reads lists that the server sends in pages.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::connection::Connection;
use crate::error::Result;

/// How often a list is read again from its start because items were deleted meanwhile.
const MAX_RESTARTS: usize = 5;

#[derive(Deserialize)]
pub(crate) struct Page<T> {
    #[serde(default)]
    pub(crate) total: usize,
    #[serde(default)]
    limit: usize,
    #[serde(alias = "streams", alias = "consumers")]
    pub(crate) items: Option<Vec<T>>,
    missing: Option<Vec<String>>,
}

pub(crate) struct Pages<T> {
    pub(crate) items: Vec<T>,
    /// The names of the streams whose leader did not respond.
    pub(crate) missing: BTreeSet<String>,
}

impl Connection {
    /// Reads all pages of a list, with a timeout for each attempt.
    pub(crate) async fn read_pages<T: DeserializeOwned>(
        &self,
        call: &str,
        within: Duration,
    ) -> Result<Pages<T>> {
        let (mut items, mut missing) = (Vec::new(), BTreeSet::new());
        let (mut offset, mut total, mut restarts) = (0, 0, 0);
        loop {
            let body = json!({ "offset": offset });
            let page: Page<T> = self.read_within(call, &body, within).await?;
            // After a deletion on an earlier page, the first items of this one moved there.
            if page.total < total && restarts < MAX_RESTARTS {
                (items, missing) = (Vec::new(), BTreeSet::new());
                (offset, total) = (0, 0);
                restarts += 1;
                continue;
            }
            total = page.total;
            items.extend(page.items.unwrap_or_default());
            missing.extend(page.missing.unwrap_or_default());
            offset += page.limit.max(1);
            if offset >= page.total {
                return Ok(Pages { items, missing });
            }
        }
    }
}
