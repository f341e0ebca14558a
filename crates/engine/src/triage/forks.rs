//! Finds the copies that a restored upstream has overtaken. Their positions are equal again, but not their messages.

use std::collections::BTreeSet;

use tokio::time::{Instant, timeout_at};

use super::finding::list;
use super::situation::Situation;
use crate::audit::{MAX_EARLIER_READS, SystemBackups};
use crate::backup::for_each_account;
use crate::copies::{SOURCE_HEADER, SourcePosition, StreamKey, UpstreamName};
use crate::jetstream::{Connection, RequestError, StreamInfo};

/// The most sequences that are searched for a message of one source.
const MAX_SEARCHED: u64 = 16;

/// The distances from the end of a mirror at which it is compared.
const DISTANCES: [u64; 8] = [0, 3, 9, 27, 100, 400, 2000, 10_000];
/// By how much a new leader's clock can be behind, so that a later message is older.
const CLOCK_SKEW_NS: i64 = 100_000_000;

/// Why a copy was not compared with its upstream.
#[derive(Clone, Copy)]
pub(super) enum Unread {
    /// A backup, a login, a permission, a leader or a message is missing.
    NotPossible,
    Late,
}

impl From<RequestError> for Unread {
    fn from(error: RequestError) -> Self {
        match error.is_transient() {
            true => Self::Late,
            false => Self::NotPossible,
        }
    }
}

/// A sequence of the upstream of which the copy has another message.
type Fork = Result<Option<u64>, Unread>;

struct Readable<'a> {
    login: Connection,
    info: &'a StreamInfo,
}

impl Readable<'_> {
    fn ends_before(&self, sequence: u64) -> bool {
        self.info.state.last_seq < sequence
    }
}

impl Situation {
    /// Returns each copy with each of its upstreams.
    pub(super) async fn compare_copies(
        &self,
        backups: Option<&SystemBackups>,
        deadline: Instant,
    ) -> Vec<(StreamKey, StreamKey, Fork)> {
        let copies = self.last.streams.keys();
        let links = copies.flat_map(|key| self.upstreams(key).map(move |link| (key, link)));
        let links = links.filter(|(_, (_, upstream))| self.last.streams.contains_key(upstream));
        let links = links.filter(|(copy, _)| !self.is_set_back(copy));
        for_each_account(links.map(|(copy, (name, upstream))| async move {
            let search = self.find_fork(copy, (name, &upstream), backups, deadline);
            let fork = timeout_at(deadline, search)
                .await
                .unwrap_or(Err(Unread::Late));
            (copy.clone(), upstream, fork)
        }))
        .await
    }

    pub(super) fn add_forks(&mut self, forks: Vec<(StreamKey, StreamKey, Fork)>) {
        let (mut unread, mut late) = (BTreeSet::new(), BTreeSet::new());
        for (copy, upstream, fork) in forks {
            match fork {
                Ok(sequence) => self
                    .forks
                    .extend(sequence.map(|one| (copy, (upstream, one)))),
                Err(Unread::NotPossible) => unread.extend([self.label(&copy)]),
                Err(Unread::Late) => late.extend([self.label(&copy)]),
            }
        }
        if !unread.is_empty() {
            self.facts.skip_check(format!(
                "whether a restored upstream has overtaken these copies, which needs its backups from before the restore, that both still have the messages that followed those, the logins of both, and for a source nats-server 2.11: {}",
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

    /// Two histories part after the end of the backup that was restored, or at the start. That backup can be unknown, so a
    /// mirror is also compared at growing distances from its end.
    async fn find_fork(
        &self,
        copy: &StreamKey,
        (name, upstream): (UpstreamName<'_>, &StreamKey),
        backups: Option<&SystemBackups>,
        deadline: Instant,
    ) -> Fork {
        let after_backups = backups.and_then(|all| first_after_backups(upstream, all));
        let (own, other) = (
            self.readable(copy, deadline).await?,
            self.readable(upstream, deadline).await?,
        );
        let (is_mirror, states) = (
            own.info.mirror.is_some(),
            [own.info.state, other.info.state],
        );
        let first = states[1]
            .first_seq
            .max(if is_mirror { states[0].first_seq } else { 1 })
            .max(1);
        let last = states[0].last_seq.min(states[1].last_seq);
        let mut outcome = after_backups
            .as_ref()
            .map(|_| None)
            .ok_or(Unread::NotPossible);
        let mut sequences = after_backups.unwrap_or_default();
        sequences.insert(first);
        for sequence in sequences {
            let fork = match is_mirror {
                true => compare_mirror(&own, &other, sequence).await,
                false => compare_source(&own, (name, &other), sequence).await,
            };
            match fork {
                Ok(None) => {}
                // Another sequence can still show a fork.
                Err(Unread::NotPossible) => outcome = fork,
                Ok(Some(_)) | Err(Unread::Late) => return fork,
            }
        }
        let samples = DISTANCES.iter().filter_map(|one| last.checked_sub(*one));
        for sequence in samples.filter(|one| is_mirror && first < *one) {
            match compare_mirror(&own, &other, sequence).await {
                Ok(None) | Err(Unread::NotPossible) => {}
                fork @ (Ok(Some(_)) | Err(Unread::Late)) => return fork,
            }
        }
        outcome
    }

    async fn readable(&self, key: &StreamKey, deadline: Instant) -> Result<Readable<'_>, Unread> {
        let info = self.last.streams.get(key).map(|one| &one.info);
        let info = info
            .filter(|info| self.call().is_led() && info.is_from_leader() && !self.is_set_back(key));
        let (login, info) = self
            .logins
            .get(&key.account)
            .zip(info)
            .ok_or(Unread::NotPossible)?;
        if deadline <= Instant::now() {
            return Err(Unread::Late);
        }
        let login = login.guarded(info).await;
        Ok(Readable { login, info })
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

/// A mirror keeps the sequences and times of its messages. So from the sequence of a message of its upstream on, it has no
/// older one, whatever filters and limits have left out.
async fn compare_mirror(mirror: &Readable<'_>, upstream: &Readable<'_>, from: u64) -> Fork {
    let (own, other) = (mirror.info.name(), upstream.info.name());
    if mirror.ends_before(from) || upstream.ends_before(from) {
        return Ok(None);
    }
    let original = upstream.login.next_message(other, from).await?;
    let original = original.ok_or(Unread::NotPossible)?;
    let copied = mirror.login.next_message(own, original.sequence).await?;
    let is_common = copied.as_ref().is_some_and(|one| one.sequence == from);
    let is_fork = match copied {
        Some(one) if one.sequence == original.sequence => one.time_ns != original.time_ns,
        // The upstream has the older message too if its clock was set back.
        Some(one) if one.time_ns.saturating_add(CLOCK_SKEW_NS) < original.time_ns => {
            let same = upstream.login.message_at(other, one.sequence).await?;
            same.is_none_or(|same| same.time_ns != one.time_ns)
        }
        Some(_) | None => false,
    };
    match is_fork {
        true => Ok(Some(original.sequence)),
        false if is_common => Ok(None),
        // The histories can have parted and met again among the messages that either has removed.
        false => Err(Unread::NotPossible),
    }
}

/// Compares the last message that was sourced before the upstream stored its message `from`. The clocks only select it.
async fn compare_source(
    copy: &Readable<'_>,
    (name, upstream): (UpstreamName<'_>, &Readable<'_>),
    from: u64,
) -> Fork {
    let (own, other, state) = (copy.info.name(), upstream.info.name(), copy.info.state);
    let Some(first) = upstream.login.next_message(other, from).await? else {
        return upstream
            .ends_before(from)
            .then_some(None)
            .ok_or(Unread::NotPossible);
    };
    let later = copy.login.message_since(own, first.time_ns).await?;
    let end = later.map_or(state.last_seq.saturating_add(1), |one| one.sequence);
    let (start, key) = (state.first_seq.max(1), name.header_key());
    for sequence in (start.max(end.saturating_sub(MAX_SEARCHED))..end).rev() {
        let Some(message) = copy.login.message_at(own, sequence).await? else {
            continue;
        };
        let header = message.header(SOURCE_HEADER);
        if let Some(position) = header.and_then(|text| SourcePosition::parse(text, &key)) {
            return match upstream.login.message_at(other, position.sequence).await? {
                Some(one) => Ok((one.payload != message.payload).then_some(position.sequence)),
                // A copy that is still ahead is found by its position.
                None if upstream.ends_before(position.sequence) => Ok(None),
                None => Err(Unread::NotPossible),
            };
        }
    }
    match end.saturating_sub(start) <= MAX_SEARCHED {
        true => Ok(None),
        false => Err(Unread::NotPossible),
    }
}
