//! Confirms that the streams which a round has not found are deleted.
//!
//! A meta leader that is cut off keeps responding for some seconds, and does not list the streams that its successor has
//! created. So a deletion needs a second round of listing, and that of a new stream one after those seconds.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use super::backup_changes::Changes;
use super::changes::baseline::Baseline;
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_client::internal::Connection;

/// How long a meta leader without a quorum can respond as the leader.
const DEPOSED_WITHIN: Duration = Duration::from_secs(30);
const LIST_EVERY: Duration = Duration::from_secs(1);
const UNLISTED_STREAM: &str = "it was not listed, but no second list confirms its deletion; the server can be cut off from its cluster";

impl Changes {
    /// Records each absent stream as failed unless its deletion is confirmed, by further lists or because it `is_known` already.
    /// It waits for up to 30 seconds.
    pub fn confirm_deletions<'a>(
        &'a mut self,
        connection: &'a Connection,
        baselines: &'a BTreeMap<String, Baseline>,
        is_known: &'a (dyn Fn(&str, &Baseline) -> bool + Sync),
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if connection.is_standalone() {
                return;
            }
            let records = &mut self.record.streams;
            let mut absent: BTreeMap<_, _> = baselines.iter().collect();
            absent
                .retain(|name, _| matches!(records.get(*name), None | Some(StreamRecord::Deleted)));
            let began = Instant::now();
            loop {
                absent.retain(|name, baseline| !is_known(name, baseline));
                if absent.is_empty() {
                    return;
                }
                pause_for(LIST_EVERY).await;
                let listed = connection.reach_stream_names().await.ok().flatten();
                let is_doubtful = |name| listed.as_ref().is_none_or(|listed| listed.contains(name));
                for (name, _) in absent.extract_if(.., |name, _| is_doubtful(*name)) {
                    let reason = String::from(UNLISTED_STREAM);
                    records.insert(name.clone(), StreamRecord::Failed { reason });
                }
                absent.retain(|_, baseline| {
                    baseline.is_younger_than(DEPOSED_WITHIN) && began.elapsed() < DEPOSED_WITHIN
                });
            }
        })
    }
}
