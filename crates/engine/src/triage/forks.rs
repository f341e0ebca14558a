//! Finds the mirrors that a restored upstream has overtaken. Their counts are equal again, but not their messages.

use std::collections::BTreeSet;

use futures_util::future::try_join;
use tokio::time::{Instant, timeout_at};

use super::finding::list;
use super::situation::Situation;
use crate::audit::{MAX_EARLIER_READS, SystemBackups};
use crate::backup::for_each_account;
use crate::copies::StreamKey;
use crate::jetstream::{Connection, StreamInfo};

/// Why a mirror was not compared with its upstream.
#[derive(Clone, Copy)]
pub(super) enum Unread {
    /// A backup, a login, a permission or a leader is missing.
    NotPossible,
    Late,
}

/// The first sequence at which a mirror was found to have another message than its upstream.
type Fork = Result<Option<u64>, Unread>;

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
            let search = self.find_fork(mirror, &upstream, backups, deadline);
            (mirror.clone(), search.await)
        }))
        .await
    }

    pub(super) fn add_forks(&mut self, forks: Vec<(StreamKey, Fork)>) {
        let (mut unread, mut late) = (Vec::new(), Vec::new());
        for (mirror, fork) in forks {
            match fork {
                Ok(sequence) => self.forks.extend(sequence.map(|one| (mirror, one))),
                Err(Unread::NotPossible) => unread.push(self.label(&mirror)),
                Err(Unread::Late) => late.push(self.label(&mirror)),
            }
        }
        if !unread.is_empty() {
            self.facts.skip_check(format!(
                "whether a restored upstream has overtaken these mirrors, which needs its backups and the logins of both: {}",
                list(&unread)
            ));
        }
        if !late.is_empty() {
            self.facts.check_unanswered(format!(
                "whether a restored upstream has overtaken {}, because their messages were not read in time; raise --time-limit",
                list(&late)
            ));
        }
    }

    /// Two histories part after the end of the backup that was restored. A mirror keeps the times of its messages.
    async fn find_fork(
        &self,
        mirror: &StreamKey,
        upstream: &StreamKey,
        backups: &SystemBackups,
        deadline: Instant,
    ) -> Fork {
        let (Some(own), Some(other), Some(sequences)) = (
            self.readable(mirror),
            self.readable(upstream),
            first_after_backups(upstream, backups),
        ) else {
            return Err(Unread::NotPossible);
        };
        for sequence in sequences {
            if deadline <= Instant::now() {
                return Err(Unread::Late);
            }
            let reads = try_join(read_time(own, sequence), read_time(other, sequence));
            let (own, other) = timeout_at(deadline, reads)
                .await
                .map_err(|_| Unread::Late)??;
            if own.zip(other).is_some_and(|(own, other)| own != other) {
                return Ok(Some(sequence));
            }
        }
        Ok(None)
    }

    fn readable(&self, key: &StreamKey) -> Option<(&Connection, &StreamInfo)> {
        let info = &self.last.streams.get(key)?.info;
        let login = self.logins.get(&key.account)?;
        (self.call().is_led() && info.is_from_leader()).then_some((login, info))
    }
}

/// Returns the first sequence after each recent backup of a stream.
fn first_after_backups(key: &StreamKey, backups: &SystemBackups) -> Option<BTreeSet<u64>> {
    let found = &backups.accounts.get(&key.account)?.found;
    let earlier = found.contents.get(&key.name)?.earlier.iter();
    let ends = earlier
        .take(MAX_EARLIER_READS)
        .map(|one| &one.0)
        .chain(found.backups.newest.get(&key.name));
    Some(
        ends.map(|one| one.last_sequence.saturating_add(1))
            .collect(),
    )
}

/// Returns no time if the stream lacks the message.
async fn read_time(
    (login, info): (&Connection, &StreamInfo),
    sequence: u64,
) -> Result<Option<i64>, Unread> {
    let login = login.guarded(info).await;
    match login.message_at(info.name(), sequence).await {
        Ok(message) => Ok(message.map(|one| one.time_ns)),
        Err(error) if error.is_transient() => Err(Unread::Late),
        Err(_) => Err(Unread::NotPossible),
    }
}
