//! Finds the copies that a restored upstream has overtaken. Their positions are equal again, but not their messages.
//!
//! Suppose that ORDERS is restored up to sequence 400 while its mirror is at 500. The mirror skips the new messages 401
//! to 500, and then looks current. Only the messages show the difference, so both accounts need a login.
//!
//! The comparison gets half of the remaining time. It starts where a second history would begin: after the ends of
//! recent backups, at the upstream's creation, at the starts of its servers, and after its longest pauses. It then
//! compares up to 1,000 other messages, or 64 if either stream exceeds 16 MiB. The details list a larger copy as not checked.
//! For a source of a bucket, a second search checks that the copy has the upstream's values.

use std::collections::BTreeSet;

use tokio::time::{Instant, timeout_at};

use crate::audit::SystemBackups;
use crate::diagnosis::list;
use crate::options::TriageOptions;
use crate::situation::{AccountLogins, Situation};
use lifeboat_client::internal::RequestError;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_engine::internal::copies::{StreamKey, UpstreamName};
use lifeboat_engine::internal::links::{Comparison, Depth, ForkSearch, Readable};

/// The part of the remaining time in which further messages are compared, after the anchors of all copies.
const SHARE_OF_TIME: u32 = 2;

/// Why a copy was not compared with its upstream.
#[derive(Clone, Copy)]
pub(super) enum Unread {
    /// A login, a permission or a leader is missing.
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

/// A copy and an upstream, with what their messages show.
pub(super) struct Compared {
    copy: StreamKey,
    upstream: StreamKey,
    result: Result<Comparison, Unread>,
    /// Whether more time would have compared more messages.
    is_cut_short: bool,
}

impl Situation {
    /// Compares each copy with each of its upstreams.
    pub(super) async fn compare_copies(
        &self,
        logins: &AccountLogins,
        options: &TriageOptions,
        deadline: Instant,
    ) -> Vec<Compared> {
        let backups = options.backups.as_ref();
        let copies = self.observed.last.streams.keys();
        let links = copies.flat_map(|key| self.links().upstreams(key).map(move |link| (key, link)));
        let links =
            links.filter(|(_, (_, upstream))| self.observed.last.streams.contains_key(upstream));
        let links = links.filter(|(copy, _)| !self.is_set_back(copy));
        let links = for_each_account(links.map(|(copy, (name, upstream))| async move {
            let link = self.compare_anchors(logins, copy, name, &upstream, backups, deadline);
            let link = timeout_at(deadline, link).await;
            (copy, upstream, link.unwrap_or(Err(Unread::Late)))
        }));
        let (mut links, now) = (links.await, Instant::now());
        if options.is_preliminary {
            links.retain(|(_, _, link)| {
                !link
                    .as_ref()
                    .is_ok_and(|link| link.comparison() == Comparison::Sampled)
            });
        }
        let end = now + deadline.saturating_duration_since(now) / SHARE_OF_TIME;
        for_each_account(
            links
                .into_iter()
                .map(|(copy, upstream, mut link)| async move {
                    let mut is_cut_short = Instant::now() >= end;
                    if let Some(link) = link.as_mut().ok().filter(|_| !is_cut_short) {
                        is_cut_short = timeout_at(end, link.compare(Depth::All)).await.is_err();
                    }
                    Compared {
                        copy: copy.clone(),
                        upstream,
                        result: link.map(|link| link.comparison()),
                        is_cut_short,
                    }
                }),
        )
        .await
    }

    pub(super) fn add_forks(&mut self, forks: Vec<Compared>, backups: Option<&SystemBackups>) {
        let [mut unread, mut sampled, mut unfinished, mut late] = [const { BTreeSet::new() }; 4];
        for Compared {
            copy,
            upstream,
            result,
            is_cut_short,
        } in forks
        {
            match result {
                Ok(Comparison::Parted(fork)) => self.forks.extend([(copy, (upstream, fork))]),
                Ok(Comparison::NoDifference) => {}
                Ok(comparison) => {
                    let list = if is_cut_short {
                        &mut unfinished
                    } else {
                        &mut sampled
                    };
                    list.insert(self.label(&copy));
                    if let Some(backups) = backups.filter(|_| comparison == Comparison::Sampled) {
                        self.note_sample(&copy, &upstream, backups);
                    }
                }
                Err(Unread::NotPossible) => unread.extend([self.label(&copy)]),
                Err(Unread::Late) => late.extend([self.label(&copy)]),
            }
        }
        let foreign = self.observed.last.streams.iter().filter(|(key, one)| {
            let mut names = one.config().into_iter().flat_map(UpstreamName::all_of);
            names.any(|name| self.observed.imports.resolve(&key.account, name).is_none())
        });
        let foreign = Vec::from_iter(foreign.map(|(key, _)| self.label(key)));
        if !foreign.is_empty() {
            self.open_checks.skip_check(format!(
                "whether these copies fit their upstreams, which are outside of this system; `lifeboat audit --context` finds mirrors that are ahead: {}",
                list(&foreign)
            ));
        }
        if !unread.is_empty() {
            self.open_checks.skip_check(format!(
                "whether a restored upstream has overtaken these copies, which needs a --context for both, with `STREAM.MSG.GET`: {}",
                list(&unread)
            ));
        }
        if !sampled.is_empty() {
            self.open_checks.skip_routinely(format!(
                "some messages of these copies, because they have over 1,000, or they or their upstreams have removed them: {}",
                list(&sampled)
            ));
        }
        if !unfinished.is_empty() {
            self.open_checks.skip_check(format!(
                "some messages of these copies, for lack of time (raise --time-limit): {}",
                list(&unfinished)
            ));
        }
        if !late.is_empty() {
            self.open_checks.check_unanswered(format!(
                "whether a restored upstream has overtaken {}, because their messages were not read in time; raise --time-limit",
                list(&late)
            ));
        }
    }

    /// Two histories part after the end of the backup that was restored. The new one begins when the upstream was created, or
    /// when its servers started.
    async fn compare_anchors(
        &self,
        logins: &AccountLogins,
        copy: &StreamKey,
        name: UpstreamName<'_>,
        upstream: &StreamKey,
        backups: Option<&SystemBackups>,
        deadline: Instant,
    ) -> Result<ForkSearch<'_>, Unread> {
        let own = self.readable(logins, copy, deadline).await?;
        let other = self.readable(logins, upstream, deadline).await?;
        let nodes = self.observed.last.streams[upstream].replicas.keys();
        let starts_ns = nodes.filter_map(|node| self.starts_ns.get(node).copied());
        let sequences = (backups.into_iter().flat_map(|all| all.recent(upstream)))
            .map(|(backup, _)| backup.last_sequence.saturating_add(1));
        let (sequences, starts_ns) = (sequences.collect(), starts_ns.collect());
        Ok(ForkSearch::open([own, other], name, sequences, starts_ns).await?)
    }

    async fn readable(
        &self,
        logins: &AccountLogins,
        key: &StreamKey,
        deadline: Instant,
    ) -> Result<Readable<'_>, Unread> {
        let info = self.seen(key).map(|one| &one.info);
        let info = info
            .filter(|info| self.call().is_led() && info.is_from_leader() && !self.is_set_back(key));
        let (login, info) = logins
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
