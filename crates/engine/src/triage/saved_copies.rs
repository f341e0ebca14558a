//! Finds the backups of copies that have another history than their upstreams, with the code of a restore's plan.
//!
//! A lost mirror gets an earlier backup if one fits. Otherwise the copy is `unknown`, and the user chooses between the
//! saved messages and a new copy.
//!
//! For a source, only the position and the time of the backup are known. They reveal an upstream that was recreated, or
//! that rewrote that position over a minute later. So the steps begin with a dry run, which compares the message
//! itself.
//!
//! Servers keep one position for each filter. A new filter therefore keeps the saved messages of ALL, and copies a
//! recreated ORDERS from its start:
//!
//! ```text
//! lifeboat restore stream nightly/shop/ALL --context shop \
//!   --set 'sources=[{"name":"ORDERS","filter_subject":"orders.>","opt_start_seq":1}]'
//! ```

use std::collections::BTreeSet;

use tokio::time::{Instant, timeout_at};

use super::links::resolve_saved;
use super::options::TriageOptions;
use super::situation::{AccountLogins, Situation, UnfitBackup};
use crate::audit::SystemBackups;
use crate::backup::for_each_account;
use crate::copies::{StreamKey, UpstreamName};
use crate::links::{Link, SearchBudget, StayingUpstream};
use lifeboat_archive::internal::model::continuity::{CopyDoubt, Fit};

impl Situation {
    /// Compares their recent backups with their upstreams, and with the recent backups of those. What it can't decide is left to
    /// the restore, which then exits with 12.
    pub(super) async fn compare_saved_copies(
        &self,
        logins: &AccountLogins,
        backups: &SystemBackups,
        options: &TriageOptions,
        deadline: Instant,
    ) -> BTreeSet<UnfitBackup> {
        let budget = &SearchBudget::new(deadline.saturating_duration_since(Instant::now()));
        let keys = (backups.accounts.iter())
            .flat_map(|(id, one)| (one.found.contents.keys()).map(|name| StreamKey::new(id, name)));
        let (mut misfits, mut checks) = (BTreeSet::new(), Vec::new());
        for key in keys {
            for (backup, baseline) in backups.recent(&key) {
                let links = (baseline.topology().into_iter()).flat_map(UpstreamName::all_of);
                let links = links.filter_map(|name| {
                    resolve_saved(self, options, &key.account, name).zip(baseline.last_copied(name))
                });
                for (upstream, copied) in links {
                    let misfit = |upstream_time| UnfitBackup {
                        copy: (key.clone(), backup.taken_at),
                        upstream: (upstream.clone(), upstream_time),
                    };
                    let later = (backups.recent(&upstream))
                        .filter(|(_, other)| other.begins_after(&copied, backup.taken_at));
                    misfits.extend(later.map(|(other, _)| misfit(Some(other.taken_at))));
                    if let Some(staying) = self.find_staying(logins, &upstream, &key, backups) {
                        let misfit = misfit(None);
                        checks.push(async move {
                            let fits = timeout_at(deadline, staying.fit(&copied, budget));
                            matches!(
                                fits.await,
                                Ok(Fit::Parted | Fit::Unknown(CopyDoubt::Unrelated))
                            )
                            .then_some(misfit)
                        });
                    }
                }
            }
        }
        misfits.extend(for_each_account(checks).await.into_iter().flatten());
        misfits
    }

    /// Returns the upstream of a copy that can need a restore: it is gone, has gone back, has other messages, or is a mirror that is ahead.
    fn find_staying(
        &self,
        logins: &AccountLogins,
        upstream: &StreamKey,
        copy: &StreamKey,
        backups: &SystemBackups,
    ) -> Option<StayingUpstream> {
        let info = &self.seen(upstream)?.info;
        let (saved, _) = backups.recent(copy).next()?;
        let is_in_order = self.seen(copy).is_some_and(|own| {
            let reached = own.info.state.reached_sequence();
            let lead = Link::between(reached, info.state.last_seq).judge().lead();
            let is_ahead = own.info.mirror.is_some() && lead.is_some();
            let has_parted = is_ahead || self.forks.contains_key(copy);
            own.info.state.messages > 0 && saved.last_sequence <= reached && !has_parted
        });
        let is_readable =
            self.call().is_led() && info.is_from_leader() && !self.is_set_back(upstream);
        (!is_in_order && is_readable).then(|| StayingUpstream {
            info: info.clone(),
            reader: logins.get(&upstream.account).cloned(),
        })
    }
}
