//! Lists all streams of an account with few requests, including those whose leader does not respond.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::stream::StreamInfo;
use crate::error::Result;
use crate::transport::connection::Connection;
use crate::transport::pages::Pages;

/// How long streams may take to elect a leader, beyond the four seconds that the server waits for them in the list. An
/// election takes up to nine seconds, and can fail.
const ELECTED_WITHIN: Duration = Duration::from_secs(15);

/// Describes a name in [`StreamListing::reserved`]. No response shows which of the causes applies.
pub const UNSTARTED_STREAM: &str = "the cluster lists the stream, but no server has started it: its files can be damaged, or \
    a restore is running or was aborted. Deleting the stream frees its name, but also deletes its files, so first run \
    `lifeboat triage`, and `lifeboat salvage` on any disk that has the stream";

/// The streams of an account.
#[derive(Debug, Clone, Default)]
pub struct StreamListing {
    /// The streams whose leader responded, sorted by name.
    pub infos: Vec<StreamInfo>,
    /// The streams that did not respond, sorted by name.
    pub unresponsive: Vec<UnresponsiveStream>,
    /// Names without a stream. An unfinished or abandoned restore has reserved them, or their files are damaged.
    pub reserved: BTreeSet<String>,
}

/// A stream that does not respond.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnresponsiveStream {
    /// The name of the stream.
    pub name: String,
    /// The peers of the stream, if the meta leader reports all of them as offline.
    pub nodes: Vec<String>,
    /// Why there was no response.
    pub reason: String,
}

impl Connection {
    pub(crate) async fn read_stream_list(&self) -> Result<Pages<Value>> {
        self.read_pages("STREAM.LIST", self.list_timeout()).await
    }

    /// Lists the streams of the account whose names are selected. Requests the whole list first, which takes
    /// four seconds if a leader does not respond, and then each stream that is missing in it.
    ///
    /// # Errors
    /// [`crate::RequestError`] when the meta leader does not respond.
    pub async fn list_streams(&self, is_selected: impl Fn(&str) -> bool) -> Result<StreamListing> {
        let (mut items, mut missing) = (Vec::new(), BTreeSet::new());
        if self.fits_list(None, None).await {
            match self.read_stream_list().await {
                Ok(pages) => Pages { items, missing } = pages,
                // The names and a request for each stream say the same.
                Err(crate::RequestError::PublishDenied(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let mut listing = StreamListing::default();
        let mut offline = Vec::new();
        let infos = items.iter().map(StreamInfo::deserialize);
        for info in infos.flatten() {
            // A stream whose peers are all offline is listed with a state of zeros, and as missing.
            if missing.contains(info.name()) {
                offline.push(info);
            } else {
                listing.infos.push(info);
            }
        }
        let listed: BTreeSet<_> = listing.infos.iter().map(StreamInfo::name).collect();
        let names = self.stream_names().await?.into_iter();
        missing.extend(names.filter(|name| !listed.contains(name.as_str())));
        listing.infos.retain(|info| is_selected(info.name()));
        missing.retain(|name| is_selected(name));
        self.request_missing(missing, &offline, &mut listing).await;
        if !listing.reserved.is_empty() {
            // A stream can have been deleted since its name was read.
            let names = self.stream_names().await?;
            listing.reserved.retain(|name| names.contains(name));
        }
        listing.infos.sort_by(|a, b| a.name().cmp(b.name()));
        listing.unresponsive.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(listing)
    }

    /// Requests each stream that is missing in the list, because it may elect a leader. If many streams are unavailable,
    /// later ones are requested only once.
    async fn request_missing(
        &self,
        missing: BTreeSet<String>,
        offline: &[StreamInfo],
        listing: &mut StreamListing,
    ) {
        let deadline = Instant::now() + ELECTED_WITHIN;
        let requests = missing.into_iter().map(|name| async move {
            let is_offline = offline.iter().any(|info| info.name() == name);
            let deadline = if is_offline { Instant::now() } else { deadline };
            let (call, within) = (format!("STREAM.INFO.{name}"), self.request_timeout());
            let info = self.read_until(&call, &json!({}), within, deadline).await;
            (name, info)
        });
        let mut responses = self.queries(requests);
        while let Some((name, info)) = responses.next().await {
            match info {
                Ok(info) => listing.infos.push(info),
                Err(error) if error.is_stream_not_found() => {
                    listing.reserved.insert(name);
                }
                Err(error) => {
                    let info = offline.iter().find(|info| info.name() == name);
                    let nodes = info.map(StreamInfo::followers).unwrap_or_default();
                    listing.unresponsive.push(UnresponsiveStream {
                        nodes: nodes.into_iter().map(str::to_owned).collect(),
                        name,
                        reason: error.to_string(),
                    });
                }
            }
        }
    }
}
