//! The last check of a repair, before it deletes a stream: the replacement has each message of that stream, and no consumer moves
//! forward. It guards against mistakes of the merge, so it uses nothing of `newer`, `family` or `undo`, and reads only content.
//!
//! ```text
//! saved stream, replacement → pairing ─┬→ absent messages → reasons → upstreams ─┬→ removal
//!                                      └→ consumers ─────────────────────────────┘
//! ```
//!
//! Memory grows with the number of messages that have left their sequences.

mod consumers;
mod pairing;
mod reasons;
mod record;
mod removal;
#[cfg(test)]
mod tests;
mod upstreams;

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::blocking::run_blocking;
use super::error::Result;
use super::stream_backup::StreamBackup;
use consumers::Progress;
use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::{Connection, ConsumerInfo};
use pairing::Pairing;
use record::Record;
use upstreams::Links;

pub use removal::Removal;
pub(crate) use upstreams::UpstreamSnapshot;
pub use upstreams::UpstreamState;

/// A planned replacement of a running stream.
pub struct Replacement {
    /// The stream that is deleted.
    pub running: StreamBackup,
    /// The backup that the repair began with.
    pub backup: StreamBackup,
    /// The messages that are uploaded.
    pub merged: StreamBackup,
    pub config: Map<String, Value>,
    pub consumers: Vec<Consumer>,
    /// The consumer that the user has asked to replace.
    pub replaced_consumer: Option<String>,
    /// By the key with which headers name the upstream. What they lack is read from the servers.
    pub upstreams: BTreeMap<String, UpstreamSnapshot>,
}

/// What the archives show.
struct Comparison {
    links: Links,
    /// The messages that are lost, unless the stream copies them again.
    absent: Vec<Record>,
    skipped: BTreeMap<String, u64>,
}

impl Replacement {
    /// Returns what the replacement takes from the running stream.
    pub async fn find_removal(
        self,
        connection: &Connection,
        upstreams: UpstreamState,
    ) -> Result<Removal> {
        let has_pending = |consumer: &Consumer| !consumer.state.pending.is_empty();
        let mut reports = Vec::new();
        // Without the reports, no acknowledgement after the snapshot counts.
        if self.running.consumers.iter().any(has_pending)
            && let Ok(list) = connection.list_consumers(self.running.stream()).await
        {
            reports = list.infos;
        }
        let comparison = run_blocking(move || self.compare(&reports)).await??;
        let absent = comparison
            .links
            .ask_servers(connection, comparison.absent, upstreams);
        Ok(Removal {
            messages: absent.await.len() as u64,
            skipped: comparison.skipped,
        })
    }

    fn compare(&self, reports: &[ConsumerInfo]) -> Result<Comparison> {
        let mut links = Links::of(&self.config, &self.upstreams);
        let pairing = Pairing::find(&self.running, &self.merged, &links)?;
        let progress = Progress {
            running: &self.running,
            backup: &self.backup,
            pairing: &pairing,
            reports,
        };
        let skipped = progress.find_skipped(&self.consumers, self.replaced_consumer.as_deref())?;

        let mut absent = pairing.absent.clone();
        reasons::drop_outdated(&mut absent, &self.backup);
        reasons::drop_superseded(&mut absent, &self.merged, &self.config)?;
        reasons::drop_second_copies(&mut absent, &self.running, &self.merged, &pairing, &links)?;
        if !absent.is_empty() {
            links.read_positions(&self.merged)?;
            links.search_snapshots(&mut absent)?;
        }
        Ok(Comparison {
            links,
            absent,
            skipped,
        })
    }
}
