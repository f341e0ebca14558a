//! Finds the mirrors that a restored upstream has overtaken. Their counts are equal again, but not their messages.

use std::collections::BTreeSet;

use tokio::time::{Instant, timeout_at};

use super::finding::list;
use super::situation::Situation;
use crate::audit::{MAX_EARLIER_READS, SystemBackups};
use crate::backup::for_each_account;
use crate::copies::StreamKey;

pub(super) enum Fork {
    At(u64),
    NotFound,
    Unknown,
}

impl Situation {
    pub(super) async fn compare_mirrors(
        &self,
        backups: &SystemBackups,
        deadline: Instant,
    ) -> Vec<(StreamKey, Fork)> {
        let pairs = self
            .last
            .streams
            .keys()
            .filter_map(|key| Some((key, self.mirrored(key)?)));
        let pairs = pairs.filter(|(_, upstream)| self.last.streams.contains_key(upstream));
        for_each_account(pairs.map(|(mirror, upstream)| async move {
            let has_time = self.call().is_led() && Instant::now() < deadline;
            let search = async {
                self.find_fork(has_time.then_some(mirror)?, &upstream, backups)
                    .await
            };
            let fork = timeout_at(deadline, search).await.ok().flatten();
            (mirror.clone(), fork.unwrap_or(Fork::Unknown))
        }))
        .await
    }

    pub(super) fn add_forks(&mut self, forks: Vec<(StreamKey, Fork)>) {
        let mut unknown = Vec::new();
        for (mirror, fork) in forks {
            match fork {
                Fork::At(sequence) => drop(self.forks.insert(mirror, sequence)),
                Fork::NotFound => {}
                Fork::Unknown => unknown.push(self.label(&mirror)),
            }
        }
        if !unknown.is_empty() {
            self.facts.skip_check(format!(
                "whether a restored upstream has overtaken these mirrors, which needs its backups and the logins of both: {}",
                list(&unknown)
            ));
        }
    }

    /// Two histories part after the end of the backup that was restored. A mirror keeps the times of its messages.
    async fn find_fork(
        &self,
        mirror: &StreamKey,
        upstream: &StreamKey,
        backups: &SystemBackups,
    ) -> Option<Fork> {
        let found = &backups.accounts.get(&upstream.account)?.found;
        let earlier = found
            .contents
            .get(&upstream.name)?
            .earlier
            .iter()
            .take(MAX_EARLIER_READS);
        let ends = earlier
            .map(|one| &one.0)
            .chain(found.backups.newest.get(&upstream.name));
        let sequences = BTreeSet::from_iter(ends.map(|one| one.last_sequence.saturating_add(1)));
        for sequence in sequences {
            let (own, other) = tokio::join!(
                self.read_time(mirror, sequence),
                self.read_time(upstream, sequence)
            );
            if own?.zip(other?).is_some_and(|(own, other)| own != other) {
                return Some(Fork::At(sequence));
            }
        }
        Some(Fork::NotFound)
    }

    /// Returns nothing if the stream can't be read, and no time if it lacks the message.
    async fn read_time(&self, key: &StreamKey, sequence: u64) -> Option<Option<i64>> {
        let info = Some(&self.last.streams.get(key)?.info).filter(|info| info.is_from_leader())?;
        let login = self.logins.get(&key.account)?.guarded(info).await;
        Some(
            login
                .message_at(&key.name, sequence)
                .await
                .ok()?
                .map(|one| one.time_ns),
        )
    }
}
