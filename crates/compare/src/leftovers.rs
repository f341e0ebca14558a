//! Keeps the files of a deleted stream out of the next sequence.
//!
//! A server removes them after it has responded. If the next stream with that name is deleted meanwhile, its messages
//! return in the third one. See scenarios/defects/deleted-messages-return.md.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use lifeboat_harness::Cluster;
use lifeboat_wait::pause_for;
use serde_json::Value;

use crate::Result;

const REMOVED_WITHIN: Duration = Duration::from_secs(2);
/// A whole sequence can take less than the first delay of `lifeboat_wait::until`.
const POLL_EVERY: Duration = Duration::from_millis(1);

/// The directory with the account's streams, of each server.
pub(crate) struct StreamDirectories(Vec<PathBuf>);

impl StreamDirectories {
    pub(crate) async fn of(cluster: &Cluster) -> Result<Self> {
        let mut directories = Vec::new();
        for node in cluster.nodes() {
            let varz: Value = node.monitor()?.get("/varz").await?;
            let store = varz["jetstream"]["config"]["store_dir"].as_str();
            let store = PathBuf::from(store.ok_or("the server reports no store directory")?);
            directories.push(store.join(&cluster.credentials().account).join("streams"));
        }
        Ok(Self(directories))
    }

    /// Returns `false` if a server keeps some files.
    pub(crate) async fn wait_until_empty(&self) -> bool {
        let started = Instant::now();
        while self.have_files() {
            if started.elapsed() > REMOVED_WITHIN {
                return false;
            }
            pause_for(POLL_EVERY).await;
        }
        true
    }

    fn have_files(&self) -> bool {
        self.0.iter().any(|directory| {
            let entries = directory.read_dir();
            entries.is_ok_and(|mut entries| entries.next().is_some())
        })
    }
}
