//! Withholds the requests whose response could close a leaf connection.
//!
//! A leaf node closes the connection of all its clients on a message above `max_payload`. Responses can exceed it, because
//! they have a message in Base64, or a list without a limit in bytes.
//!
//! A backup treats a withheld request like a denied permission or a missing meta leader: a snapshot replaces the reads, or
//! the backup says what it lacks. Other commands use the same guard for their lists and single reads.

use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use semver::Version;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::stream::StreamInfo;
use super::subjects::SUBJECTS_PER_PAGE;
use super::versions::SERVER_PING;
use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;
use crate::transport::size_bounds::{KnownSizes, LeafLink, ListSize, Report, digits};

/// How long the state of a stream bounds its responses.
const STATE_HOLDS_FOR: Duration = Duration::from_millis(200);
/// The bytes of a response in addition to its message or its list.
pub(crate) const OVERHEAD: u64 = 4 << 10;

/// Whether a leaf node of this version enforces `max_payload`.
fn closes_links(version: &Version) -> bool {
    match (version.major, version.minor) {
        (2, ..=10) => false,
        (2, 11) => version.patch >= 16,
        (2, 12) => version.patch >= 7,
        _ => true,
    }
}

impl Connection {
    /// Finds out whether the responses of a stream need a bound. A backup calls it before it reads the stream.
    pub async fn watch_link(&self, info: &StreamInfo) {
        let crosses = self.may_cross_leaf(Some(info)).await;
        self.with_stream(info.name(), |stream| {
            let earlier = (stream.link.take()).filter(|link| link.created == info.created);
            stream.link = crosses.then(|| LeafLink {
                created: info.created.clone(),
                known: earlier.and_then(|link| link.known),
                report: None,
            });
        });
    }

    /// Returns a connection that withholds the same requests for a stream as that of a backup.
    pub async fn guarded(&self, info: &StreamInfo) -> Self {
        let connection = self.for_backup();
        Box::pin(connection.watch_link(info)).await;
        connection
    }

    pub fn is_behind_leaf(&self, stream: &str) -> bool {
        self.with_stream(stream, |known| known.link.is_some())
    }

    /// Replaces what is known about the sizes in a stream behind a leaf connection.
    pub fn update_sizes(
        &self,
        stream: &str,
        update: impl FnOnce(Option<KnownSizes>) -> Option<KnownSizes>,
    ) {
        self.with_stream(stream, |known| {
            if let Some(link) = &mut known.link {
                link.known = update(link.known);
            }
        });
    }

    /// Returns the longest list of deleted sequences that may be requested. It can grow until the response is sent.
    pub(crate) fn max_deleted(&self, stream: &str, last_sequence: u64) -> u64 {
        let room = (self.max_payload() as u64 / 4 * 3).saturating_sub(OVERHEAD);
        match self.is_backup() && self.is_behind_leaf(stream) {
            true => room / (digits(last_sequence) + 1),
            false => u64::MAX,
        }
    }

    /// Whether the list of streams, or that of a stream's consumers, can be requested. Behind a leaf connection, that needs the
    /// size that it had earlier, and the number of its items now.
    pub(crate) async fn fits_list(
        &self,
        known: Option<(ListSize, usize)>,
        stream: Option<&StreamInfo>,
    ) -> bool {
        known.is_some_and(|(size, items)| size.fits(items, self.max_payload()))
            || !Box::pin(self.may_cross_leaf(stream)).await
    }

    /// Fails if a call asks for a message or for subjects, and its response could close a leaf connection.
    pub(crate) fn check_link<'a>(
        &'a self,
        call: &'a str,
        body: &'a Value,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let lists = call.strip_prefix("STREAM.INFO.");
            let lists = lists.filter(|_| body["subjects_filter"] == ">");
            let Some(stream) = lists.or(call.strip_prefix("STREAM.MSG.GET.")) else {
                return Ok(());
            };
            let sequence = body["seq"].as_u64().unwrap_or(0);
            let Some((report, known)) = self.report_at(stream, sequence).await? else {
                return Ok(());
            };
            let room = (self.max_payload() as u64).saturating_sub(OVERHEAD);
            let (bytes, remedy) = match lists {
                Some(_) => (report.page_bytes(known), String::new()),
                None => {
                    let remedy = format!(", or give the stream a max_msg_size of {}", room / 4 * 3);
                    (report.message_bytes(known), remedy)
                }
            };
            if bytes <= room {
                return Ok(());
            }
            let reason = format!(
                "a response above max_payload could close a leaf connection; connect to the stream's cluster{remedy}"
            );
            Err(RequestError::withheld(&self.api_subject(call), reason))
        })
    }

    /// Returns a recent state of a stream behind a leaf connection. It includes a sequence, if the stream has reached that.
    async fn report_at(
        &self,
        stream: &str,
        sequence: u64,
    ) -> Result<Option<(Report, Option<KnownSizes>)>> {
        if !self.is_behind_leaf(stream) {
            return Ok(None);
        }
        let _only_request = self.cache().link_reports.lock().await;
        let Some(link) = self.with_stream(stream, |known| known.link.clone()) else {
            return Ok(None);
        };
        if let Some((report, at)) = link.report
            && report.last_seq >= sequence
            && at.elapsed() < STATE_HOLDS_FOR
        {
            return Ok(Some((report, link.known)));
        }
        let response: Value = self.ask_leader(stream, &json!({}), 0).await?;
        let info = StreamInfo::deserialize(&response).map_err(RequestError::unreadable(stream))?;
        let report = Report {
            messages: info.state.messages,
            bytes: info.state.bytes,
            last_seq: info.state.last_seq,
            page_subjects: (response["state"]["num_subjects"].as_u64().unwrap_or(0))
                .min(SUBJECTS_PER_PAGE),
            max_msg_size: (info.config["max_msg_size"].as_u64()).filter(|size| *size > 0),
        };
        let known = link.known.filter(|_| link.created == info.created);
        let link = LeafLink {
            created: info.created,
            known,
            report: Some((report, Instant::now())),
        };
        self.with_stream(stream, |stream| stream.link = Some(link));
        Ok(Some((report, known)))
    }

    /// Whether the responses of a stream, or of the meta leader, may cross a leaf connection that enforces `max_payload`.
    async fn may_cross_leaf(&self, stream: Option<&StreamInfo>) -> bool {
        if !self.server_version().is_none_or(|own| closes_links(&own)) {
            return false;
        }
        let (own, prefix) = (self.client().server_info(), self.api_prefix());
        let domain = (prefix.strip_prefix("$JS.")).and_then(|rest| rest.strip_suffix(".API"));
        if domain.is_some_and(|one| own.domain.as_deref() != Some(one)) && own.jetstream {
            return true;
        }
        let cluster = stream.and_then(|info| info.cluster.as_ref()?.name.as_deref());
        let is_local = match cluster.filter(|name| !name.is_empty()) {
            Some(name) => own.cluster.as_deref() == Some(name),
            None => own.jetstream && (domain.is_some() || prefix == "$JS.API"),
        };
        // Without a leaf connection, it is a gateway or an import.
        !is_local && self.has_leaves().await
    }

    /// Whether the connected server has leaf connections of the account. Without its response, it may.
    async fn has_leaves(&self) -> bool {
        let _only_request = self.cache().link_reports.lock().await;
        let connects = self.connect_count();
        let known = self.with_memory(|memory| memory.has_leaves);
        if let Some((_, has_leaves)) = known.filter(|(own, _)| *own == connects) {
            return has_leaves;
        }
        let own = self.client().server_info().server_id;
        let count = async {
            let mut responses = self.request_many(SERVER_PING, &json!({})).await.ok()?;
            loop {
                let response: Value =
                    serde_json::from_slice(&responses.next().await?.payload).ok()?;
                if response["server"]["id"] == own {
                    return response["data"]["account_statz"][0]["leafnodes"].as_u64();
                }
            }
        };
        let count = tokio::time::timeout(self.request_timeout(), count).await;
        let has_leaves = count != Ok(Some(0));
        self.with_memory(|memory| memory.has_leaves = Some((connects, has_leaves)));
        has_leaves
    }
}
