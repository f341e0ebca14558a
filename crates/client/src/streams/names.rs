//! Lists the names of streams and consumers, without closing a leaf connection.
//!
//! A page has up to 1,024 names, and a request can't ask for fewer. But a page that begins near the end of the list is short. So
//! where a page could be too large, the list is read from its end, each time with as many more names as are sure to fit.

use std::collections::BTreeSet;

use serde_json::json;

use super::leaf_link::OVERHEAD;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::pages::Page;

const NAMES_PER_PAGE: usize = 1024;
/// The bytes of the longest name in a list.
const MAX_NAME_BYTES: usize = 255 + r#""","#.len();
/// Beyond the end of any list.
const END: usize = 1 << 30;

impl Connection {
    pub(crate) async fn read_names(&self, call: &str) -> Result<Vec<String>> {
        let room = (self.max_payload() as u64).saturating_sub(OVERHEAD);
        let room = usize::try_from(room).unwrap_or(usize::MAX);
        if room >= NAMES_PER_PAGE * MAX_NAME_BYTES || self.fits_list(None, None).await {
            return Ok(self.read_pages(call, self.request_timeout()).await?.items);
        }
        let (mut names, mut offset) = (BTreeSet::new(), END);
        loop {
            let body = json!({ "offset": offset });
            let page: Page<String> = self
                .read_within(call, &body, self.request_timeout())
                .await?;
            let items = page.items.unwrap_or_default();
            let added = names_that_fit(&items, room);
            names.extend(items);
            offset = offset.min(page.total);
            if offset == 0 {
                return Ok(Vec::from_iter(names));
            }
            if added == 0 {
                let reason = "its names exceed max_payload, which would close a leaf connection; connect to the cluster of \
                              the streams";
                return Err(RequestError::withheld(
                    &self.api_subject(call),
                    reason.to_owned(),
                ));
            }
            offset = offset.saturating_sub(added);
        }
    }
}

/// Returns how many names earlier than this one the next page may begin. The last names of a full page drop out then.
fn names_that_fit(page: &[String], room: usize) -> usize {
    let bytes = |names: &[String]| {
        names
            .iter()
            .map(|name| json!(name).to_string().len() + 1)
            .sum::<usize>()
    };
    let most = (room / MAX_NAME_BYTES).min(NAMES_PER_PAGE / 2);
    let fits = |added: &usize| {
        let kept = &page[..page.len().min(NAMES_PER_PAGE - added)];
        bytes(kept) + added * MAX_NAME_BYTES <= room
    };
    std::iter::successors(Some(most), |added| Some(added / 2))
        .take_while(|added| *added > 0)
        .find(fits)
        .unwrap_or(0)
}
