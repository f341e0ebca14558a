//! Finds the backups of mirrors that have another history than their upstreams have now, with the code of a restore's plan.

use std::collections::BTreeSet;

use time::OffsetDateTime;
use tokio::time::{Instant, timeout_at};

use super::links::resolve_saved;
use super::options::TriageOptions;
use super::situation::Situation;
use crate::audit::{AccountBackups, Backup, MAX_EARLIER_READS};
use crate::backup::{
    Baseline, LastCopied, SearchBudget, StayingUpstream, UNRELATED, for_each_account,
};
use crate::copies::{StreamKey, UpstreamName};

impl Situation {
    /// Returns each such backup by its mirror and its time. What it can't read is left to the restore, which then exits with 12.
    pub(super) async fn compare_saved_mirrors(
        &self,
        options: &TriageOptions,
        deadline: Instant,
    ) -> BTreeSet<(StreamKey, OffsetDateTime)> {
        let accounts = options.backups.iter().flat_map(|all| &all.accounts);
        let saved = accounts.flat_map(|(id, one)| {
            let all = recent_backups(&one.found);
            all.map(move |(name, backup, baseline)| (StreamKey::new(id, name), backup, baseline))
        });
        let budget = &SearchBudget::new(deadline.saturating_duration_since(Instant::now()));
        let checks = saved.filter_map(|(key, backup, baseline)| {
            let name = UpstreamName::of(baseline.topology()?.get("mirror")?)?;
            let upstream = resolve_saved((self, options), &key.account, name)?;
            let upstream = self.find_staying(&upstream, &key, options)?;
            let copied = LastCopied::of_mirror(baseline.last_message());
            Some(async move {
                let fits = timeout_at(deadline, upstream.has_history(&copied, budget)).await;
                matches!(fits, Ok(Ok(false) | Err(UNRELATED))).then_some((key, backup.taken_at))
            })
        });
        for_each_account(checks)
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the upstream of a mirror that can need a restore: it is gone, has gone back, or is ahead.
    fn find_staying(
        &self,
        upstream: &StreamKey,
        mirror: &StreamKey,
        options: &TriageOptions,
    ) -> Option<StayingUpstream> {
        let info = &self.last.streams.get(upstream)?.info;
        let saved = &options
            .backups
            .as_ref()?
            .accounts
            .get(&mirror.account)?
            .found;
        let ends = saved.backups.newest.get(&mirror.name)?.last_sequence..=info.state.last_seq;
        let is_in_order = self.last.streams.get(mirror).is_some_and(|own| {
            own.info.state.messages > 0 && ends.contains(&own.info.state.reached_sequence())
        });
        let is_readable =
            self.call().is_led() && info.is_from_leader() && !self.is_set_back(upstream);
        (!is_in_order && is_readable).then(|| StayingUpstream {
            info: info.clone(),
            reader: self.logins.get(&upstream.account).cloned(),
        })
    }
}

/// Returns the newest backups of each stream, after its name.
fn recent_backups(found: &AccountBackups) -> impl Iterator<Item = (&str, &Backup, &Baseline)> {
    found.contents.iter().flat_map(|(name, content)| {
        let newest = (found.backups.newest.get(name)).map(|one| (one, &content.baseline));
        let earlier = content.earlier.iter().take(MAX_EARLIER_READS);
        let all = newest
            .into_iter()
            .chain(earlier.map(|(one, own)| (one, own)));
        all.map(|(backup, baseline)| (name.as_str(), backup, baseline))
    })
}
