//! Finds the mirrors that were set back, with the code of the audit.
//!
//! Such a mirror counts more messages than it has sequences. If the mirror has a filter or deleted messages, the check
//! needs a login, and at most a million sequences without a message. If another reader has moved the mirror ahead
//! again, the mirror is `unknown` for being ahead, with the same remedy.
//!
//! A backup of such a mirror can fail, so the mirror has to be deleted before a restore. A salvage of its disk saves
//! what the upstream has lost, but omits the messages copied since, and then exits with 12.

use tokio::time::{Instant, timeout_at};

use super::forks::Unread;
use crate::diagnosis::list;
use crate::situation::{AccountLogins, Situation};

use lifeboat_client::internal::StreamInfo;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::links::{UNCOUNTED, count_surplus, find_countable, visible_surplus};

impl Situation {
    /// It has to run before any message is read.
    pub(super) async fn count_surpluses(&mut self, logins: &AccountLogins, deadline: Instant) {
        let visible =
            (self.observed.last.streams.iter()).map(|(key, one)| (key, visible_surplus(&one.info)));
        self.surpluses = (visible
            .filter(|one| one.1 > 0)
            .map(|(key, surplus)| (key.clone(), surplus)))
        .collect();
        let this = &*self;
        let mirrors = find_countable(&this.observed.last).filter(|(key, _)| !this.is_set_back(key));
        let counts = for_each_account(mirrors.map(|(key, info)| async move {
            let counted = timeout_at(deadline, this.count_surplus(logins, key, info)).await;
            (key.clone(), counted.unwrap_or(Err(Unread::Late)))
        }));
        let (mut unread, mut late) = (Vec::new(), Vec::new());
        for (key, counted) in counts.await {
            match counted {
                Ok(0) => {}
                Ok(surplus) => self.surpluses.extend([(key, surplus)]),
                Err(Unread::NotPossible) => unread.push(self.label(&key)),
                Err(Unread::Late) => late.push(self.label(&key)),
            }
        }
        if !unread.is_empty() {
            (self.open_checks).skip_check(format!("{UNCOUNTED}: {}", list(&unread)));
        }
        if !late.is_empty() {
            self.open_checks.check_unanswered(format!(
                "whether these mirrors were set back by their upstreams; raise --time-limit: {}",
                list(&late)
            ));
        }
    }

    /// Reading a message of such a mirror can move it ahead of its upstream again.
    pub(super) fn is_set_back(&self, key: &StreamKey) -> bool {
        self.surpluses.contains_key(key)
    }

    async fn count_surplus(
        &self,
        logins: &AccountLogins,
        key: &StreamKey,
        mirror: &StreamInfo,
    ) -> Result<u64, Unread> {
        let login = (logins.get(&key.account)).filter(|_| self.call().is_led());
        let upstream =
            (self.links().mirrored(key)).filter(|one| self.observed.last.streams.contains_key(one));
        let upstream = upstream.and_then(|one| logins.get(&one.account));
        let counted = count_surplus(login.ok_or(Unread::NotPossible)?, mirror, upstream);
        counted.await?.ok_or(Unread::NotPossible)
    }
}
