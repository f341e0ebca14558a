//! Judges the streams and replicas that a running server can't start.
//!
//! From 2.14.10 and 2.15.3 on, a server keeps the files of a damaged stream, and a restart repairs nothing. A wrong key
//! looks the same, so the remedies in a cluster begin with the server's log, and keep the files.

use std::collections::BTreeMap;

use super::stream::Stream;
use crate::diagnosis::{Diagnosis, list};
use crate::outage::{Basis, Need};
use crate::result::Case::Unknown;
use lifeboat_engine::internal::survey::SeenStream;

const STORE_ERROR: &str = "error creating store for stream";

fn describe(errors: &BTreeMap<String, String>) -> String {
    format!(
        "{} can't start it ({}); its files can be damaged, or need another key",
        list(errors.keys()),
        list(errors.values().take(1))
    )
}

impl Stream<'_> {
    /// Judges a stream of which no replica runs, from the error of each server.
    pub(super) fn judge_unstarted_stream(self, errors: &BTreeMap<String, String>) -> Diagnosis {
        let detail = describe(errors);
        if self.situation.call().members.is_empty() {
            return self.if_lasting(Diagnosis::salvage(Basis::Fact, errors.keys(), detail));
        }
        // A cluster keeps the name of the stream, so only its deletion makes room for a salvage.
        let remedy = "Read the log. If the files are damaged, copy the disk, and run `lifeboat salvage` on the copy and your backups. Only when the salvage has the messages, delete the stream, which removes its files, and restore the salvage";
        Diagnosis::new(Unknown, format!("{detail}. {remedy}"))
    }

    /// Finds a single replica that does not start, while all others run, form a majority, and agree with their leader.
    pub(super) fn judge_unstarted_replica(self, seen: &SeenStream) -> Option<Diagnosis> {
        let errors = self.situation.observed.health.streams.get(self.key)?;
        let (node, error) = errors.first_key_value()?;
        let is_unstarted = error.contains(STORE_ERROR) && !seen.replicas.contains_key(node);
        let running = seen.replicas.len();
        let differences = self.situation.differences(self.key, seen);
        let are_others_sound = errors.len() == 1
            && running >= 2
            && running + 1 == seen.peers.len()
            && seen.leaders() == 1
            && differences.iter().all(|(_, other)| *other == node);
        (is_unstarted && are_others_sound)
            .then(|| Diagnosis::new(Unknown, describe(errors)).needing(Need::NewReplica, [node]))
    }
}
