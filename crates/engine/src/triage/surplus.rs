//! Finds the filtered mirrors whose upstream has gone back, by counting.
//!
//! Servers up to 2.12 set the last sequence of such a mirror back, and go on counting its later messages. Asking for one of
//! those would show it too, but 2.12 then moves the mirror ahead again, so that it skips new messages.

use semver::Version;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::finding::list;
use super::forks::Unread;
use super::situation::Situation;
use crate::backup::for_each_account;
use crate::copies::StreamKey;
use crate::jetstream::StreamInfo;
use crate::survey::SeenStream;

const KEEPS_SEQUENCES_SINCE: Version = Version::new(2, 14, 0);
/// The most subjects of an upstream that are listed. They have to fit through a leaf connection.
const MAX_SUBJECTS: u64 = 2000;

impl Situation {
    pub(super) async fn count_filtered_mirrors(&mut self, deadline: Instant) {
        let this = &*self;
        let mirrors = (this.last.streams.iter()).filter(|(_, one)| this.can_hide_surplus(one));
        let links = mirrors.filter_map(|(key, one)| {
            let upstream = this.mirrored(key)?;
            Some((key, &one.info, this.last.streams.get_key_value(&upstream)?))
        });
        let counts = for_each_account(links.map(|(key, mirror, upstream)| async move {
            let counted = timeout_at(deadline, this.count_surplus(mirror, upstream)).await;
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
        let what = "whether the upstreams of these filtered mirrors have gone back";
        if !unread.is_empty() {
            self.facts.skip_check(format!(
                "{what}; up to nats-server 2.12, that needs a login for the upstream, at most {MAX_SUBJECTS} subjects, and two idle streams that have removed nothing: {}",
                list(&unread)
            ));
        }
        if !late.is_empty() {
            let names = list(&late);
            (self.facts).check_unanswered(format!("{what}; raise --time-limit: {names}"));
        }
    }

    /// The count of a mirror without a filter exceeds its sequences, which needs no request.
    fn can_hide_surplus(&self, seen: &SeenStream) -> bool {
        let is_old = |node: &String| {
            (self.call().server(node))
                .is_some_and(|one| one.version() < Some(KEEPS_SEQUENCES_SINCE))
        };
        seen.info.mirror.is_some()
            && !seen.info.is_full_mirror()
            && seen.info.state.messages > 0
            && seen.replicas.keys().any(is_old)
    }

    /// Returns how many more messages a mirror has than its upstream has for it. The upstream is counted later, so new messages
    /// cause no surplus.
    async fn count_surplus(
        &self,
        mirror: &StreamInfo,
        (key, upstream): (&StreamKey, &SeenStream),
    ) -> Result<u64, Unread> {
        let login = (self.logins.get(&key.account)).filter(|_| {
            self.call().is_led()
                && upstream.info.is_from_leader()
                && upstream.subjects <= MAX_SUBJECTS
        });
        let (login, mut matching) = (login.ok_or(Unread::NotPossible)?, 0_u64);
        for filter in filters_of(&mirror.config["mirror"]) {
            let reached = upstream.info.state.last_seq;
            let (state, messages) = login.count_messages(&key.name, filter, reached).await?;
            let has_all = state.first_seq <= mirror.state.first_seq && !state.has_gaps();
            if !has_all {
                return Err(Unread::NotPossible);
            }
            matching = matching.saturating_add(messages);
        }
        // What the mirror lacks or has removed can hide a surplus.
        (mirror.state.messages.checked_sub(matching)).ok_or(Unread::NotPossible)
    }
}

/// Servers allow no overlap between the filters of a mirror.
fn filters_of(mirror: &Value) -> Vec<&str> {
    let sources = match mirror["subject_transforms"].as_array() {
        Some(all) => Vec::from_iter(all.iter().map(|one| &one["src"])),
        None => vec![&mirror["filter_subject"]],
    };
    let filters = sources
        .into_iter()
        .map(|one| one.as_str().filter(|own| !own.is_empty()));
    filters.map(|one| one.unwrap_or(">")).collect()
}
