//! Compares what two servers reach, so that a continuous backup can serve both sides of a partition.
//!
//! A server needs up to 20 seconds to notice that it has lost its cluster, and no server reports the streams that still work
//! behind a partition. Only a request through another server shows them.
//!
//! The minority can have stale streams, which count as not saved and cause no incident. Examples are an old ORDERS that
//! the majority has deleted and created again, and a stream from the last 30 seconds that the isolated server does not
//! list.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::streams::stream::StreamInfo;
use crate::transport::connection::Connection;
use lifeboat_model::internal::NameFilter;

/// The number of silent streams that are asked, and that of the others. Each response causes an advisory.
const SAMPLE: usize = 8;
/// How long the result of a comparison keeps a server from being asked for its meta leader.
const AVOID_META_FOR: Duration = Duration::from_secs(10);

/// How another server differs from the connected one.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerComparison {
    /// Whether only the other one reaches some stream, or the meta leader.
    pub has_gains: bool,
    /// Whether only the connected one does.
    pub has_losses: bool,
    /// Whether a stream has fallen silent that a round can still be waiting for.
    pub has_new_silence: bool,
    /// Whether the other one has no meta leader, or one that can be deposed.
    avoids_meta: bool,
}

/// What has responded through one server.
struct Responses {
    streams: BTreeSet<String>,
    has_meta: bool,
}

impl Connection {
    /// Whether a selected stream or the meta leader did not respond to the last backup.
    pub fn has_silence(&self, names: &NameFilter) -> bool {
        self.is_meta_lost() || !self.sample(names, true).is_empty()
    }

    /// Whether the meta leader and a sample of the selected streams respond now.
    pub async fn reaches_all(&self, names: &NameFilter) -> bool {
        let streams = [self.sample(names, true), self.sample(names, false)].concat();
        let own = self.collect_responses(&streams).await;
        own.has_meta && own.streams.len() == streams.len()
    }

    /// Asks the meta leader and a sample of the selected streams through both connections at once.
    pub async fn compare_server(&self, other: &Self, names: &NameFilter) -> ServerComparison {
        let expected = self.sample(names, false);
        let streams = [self.sample(names, true), expected.clone()].concat();
        let (here, there) = tokio::join!(
            self.collect_responses(&streams),
            other.collect_responses(&streams)
        );
        let loses_streams = !here.streams.is_subset(&there.streams);
        if here.has_meta && here.streams.len() == streams.len() {
            self.with_memory(|memory| memory.avoids_meta_until = None);
        }
        ServerComparison {
            has_gains: !there.streams.is_subset(&here.streams)
                || (there.has_meta && !here.has_meta),
            has_losses: loses_streams || (here.has_meta && !there.has_meta),
            has_new_silence: expected.iter().any(|one| !here.streams.contains(one)),
            // The list of a deposed meta leader lacks the newest streams, which would count as deleted.
            avoids_meta: !there.has_meta || (here.has_meta && loses_streams),
        }
    }

    /// Continues the backups of the `earlier` connection, with which it was compared.
    pub fn take_over(&self, earlier: &Self, comparison: ServerComparison) {
        let mut memory = earlier.with_memory(|memory| memory.for_next_server(true));
        memory.avoids_meta_until =
            (comparison.avoids_meta).then(|| Instant::now() + AVOID_META_FOR);
        self.with_memory(|own| {
            (memory.meta_lost_at, memory.has_leaves) = (own.meta_lost_at, own.has_leaves);
            *own = memory;
        });
    }

    /// Whether both are connected to the same server.
    pub fn has_server_of(&self, other: &Self) -> bool {
        self.client().server_info().server_id == other.client().server_info().server_id
    }

    /// Whether a leader with a quorum responds for a stream at once.
    pub(crate) async fn reaches(&self, stream: &str) -> bool {
        self.ask_quickly(stream).await.is_some()
    }

    pub async fn ask_quickly(&self, stream: &str) -> Option<StreamInfo> {
        let (call, body) = (format!("STREAM.INFO.{stream}"), json!({}));
        let info = self.call_within::<StreamInfo>(&call, &body, self.short_timeout());
        (info.await.ok()).filter(|info| info.is_from_leader() && !info.is_losing_quorum())
    }

    /// Whether the leader that sent a report can have been deposed: it had lost most of its followers, and still has.
    pub async fn may_be_deposed(&self, report: &StreamInfo) -> bool {
        report.is_losing_quorum()
            && (self.ask_quickly(report.name()).await)
                .is_none_or(|now| now.leader() != report.leader())
    }

    /// Returns random selected streams that were silent in the last backup, or that were not.
    fn sample(&self, names: &NameFilter, is_silent: bool) -> Vec<String> {
        self.with_memory(|memory| {
            let all = memory.streams.iter();
            let all =
                all.filter(|(name, known)| known.is_silent == is_silent && names.matches(name));
            let chosen = fastrand::choose_multiple(all.map(|(name, _)| name), SAMPLE);
            chosen.into_iter().cloned().collect()
        })
    }

    async fn collect_responses(&self, streams: &[String]) -> Responses {
        let body = json!({});
        let (meta, responded) = tokio::join!(
            self.call_within::<IgnoredAny>("INFO", &body, self.short_timeout()),
            join_all(streams.iter().map(|stream| self.reaches(stream)))
        );
        let streams = streams.iter().zip(responded).filter(|(_, has)| *has);
        Responses {
            streams: streams.map(|(name, _)| name.clone()).collect(),
            has_meta: meta.is_ok(),
        }
    }
}
