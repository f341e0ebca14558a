//! Finds what the streams lack of their backups, with the code of the audit.
//!
//! The system account sees only the streams of responding servers, so a stream whose only replica is silent is found
//! through a login or a backup. Only a login finds a stream that was rolled back or purged and has grown again.
//!
//! Earlier backups are compared too, because a backup after a loss would hide the loss. In a repository, these are the
//! points before open incidents, but only before a stream's last three `reduced` incidents. Keys are compared with
//! the last eight backups. Archives are read for two seconds. Older incidents and unread archives are gaps.
//!
//! # Buckets
//!
//! Clients soon overwrite keys and add others, so counts show neither a rollback nor a purge. With a login, the saved
//! keys are checked:
//!
//! - A value may be gone only if its key was deleted, or has enough newer values to fill the history. With a history of
//!   2, value 6 of `alice` may be gone once `alice` has values 9 and 12.
//! - A delete marker may be gone only together with the key's earlier values, as after a compaction.
//! - An object that is still described needs all its chunks, even under a new name.
//!
//! An object that was renamed and then replaced looks purged, and the user has to confirm that.
//!
//! Up to 100,000 keys of a backup directory are compared. A point records up to 256 keys (of a larger bucket, the 64
//! that changed last and 192 samples) and up to 256 deleted keys. Fewer fit with more than five values per key. An
//! encrypted point records none.
//!
//! A bucket is listed as not checked if a value or marker is gone whose key was not compared, if over 4,096 keys would
//! have to be read, or if keys are gone and the bucket uses TTLs. Removed messages that have returned still show a
//! rollback then.

use std::collections::BTreeMap;

use tokio::time::{Instant, timeout_at};

use crate::audit::{
    Facts, LoginLosses, SystemBackups, Unchecked, compare_with_backups, facts_of, find_login_gap,
};
use crate::diagnosis::list;
use crate::options::TriageOptions;
use crate::situation::{AccountLogins, Situation};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{Absence, AbsenceKind, REGROWN, SystemView};
use lifeboat_model::internal::NameFilter;

impl Situation {
    /// Records what an account has lost, except what the user accepts.
    fn add_absences(
        &mut self,
        id: &str,
        absences: Vec<Absence>,
        backups: &SystemBackups,
        options: &TriageOptions,
    ) {
        let name = self.names.get(id).map_or(id, String::as_str).to_owned();
        for absence in absences {
            let path = format!("{name}/{}", absence.stream);
            let is_dismissed = absence.is_dismissed(Some(&name), &options.dismissed)
                && !is_lost_again(&absence, id, backups);
            if is_dismissed || options.allows(absence.kind.topic(), &path) {
                self.open_checks
                    .skip_check(format!("{path} is accepted: {}", absence.summary()));
                self.has_accepted_losses = true;
            } else {
                let key = StreamKey::new(id, &absence.stream);
                self.absences.entry(key).or_default().push(absence);
            }
        }
    }

    /// Logins read messages until the deadline.
    pub(super) async fn compare_with_backups(
        &mut self,
        system: &Connection,
        logins: &AccountLogins,
        options: &TriageOptions,
        deadline: Instant,
    ) {
        let Some(backups) = &options.backups else {
            let forks = self.compare_copies(logins, options, deadline).await;
            return self.add_forks(forks, None);
        };
        let (mut unread, mut late) = (Vec::new(), Vec::new());
        let (mut by_logins, forks) = tokio::join!(
            self.compare_through_logins(logins, backups, deadline),
            self.compare_copies(logins, options, deadline),
        );
        self.add_forks(forks, Some(backups));
        let names = self.names.clone();
        for (id, name) in &names {
            let (mut facts, all) = (self.facts_of_account(id), NameFilter::default());
            let view = SystemView {
                survey: &self.observed.last,
                id,
                name,
                max_payload: system.max_payload() as u64,
                starts_ns: &self.starts_ns,
                is_read_by_login: by_logins.contains_key(id),
            };
            let mut absences = compare_with_backups(view, &all, backups, &mut facts).await;
            if let Some(read) = by_logins.remove(id) {
                late.extend(read.is_none().then_some(name));
                for check in read.unwrap_or_default().add_to(&mut absences) {
                    for label in check.streams.iter().filter(|_| check.lacks_keys()) {
                        let bucket = label.rsplit('/').next().unwrap_or(label);
                        let key = StreamKey::new(id, bucket);
                        self.note_sample(&key, &key, backups);
                    }
                    self.open_checks.0.push(check.in_account(name));
                }
            } else if let Some(saved) = backups
                .accounts
                .get(id)
                .filter(|_| !facts.streams.is_empty())
            {
                let streams = self.observed.last.streams_of(id);
                let gap = find_login_gap(name, streams, &saved.found, &self.starts_ns);
                match gap.filter(|_| !logins.contains_key(id)) {
                    Some(gap) => self.open_checks.0.push(gap),
                    None => unread.push(name),
                }
            }
            self.add_absences(id, absences, backups, options);
            self.open_checks.0.extend(facts.unchecked);
        }
        if !unread.is_empty() {
            let what = format!(
                "whether streams of {} {REGROWN}; that needs a --context for each, and a meta leader",
                list(unread)
            );
            self.open_checks.0.push(Unchecked::skipped(what));
        }
        if !late.is_empty() {
            let what = format!(
                "whether streams of {} {REGROWN}, because their messages were not read in time; raise --time-limit",
                list(late)
            );
            self.open_checks.0.push(Unchecked::unanswered(what));
        }
    }

    fn facts_of_account(&self, id: &str) -> Facts {
        Facts {
            streams: self.observed.last.streams_of(id).map(facts_of).collect(),
            ..Facts::default()
        }
    }

    /// An account has no losses if they were not read in time.
    async fn compare_through_logins(
        &self,
        logins: &AccountLogins,
        backups: &SystemBackups,
        deadline: Instant,
    ) -> BTreeMap<String, Option<LoginLosses>> {
        let logins = logins.iter().filter(|_| self.call().is_led());
        let reads = for_each_account(logins.map(|(id, login)| async move {
            let found = &backups.accounts.get(id)?.found;
            let is_compared = |name: &str| !self.is_set_back(&StreamKey::new(id, name));
            let name = self.names.get(id).unwrap_or(id);
            let streams = self.facts_of_account(id).streams;
            let reading = LoginLosses::read(login, name, streams, found, is_compared);
            let losses = match Instant::now() < deadline {
                true => timeout_at(deadline, reading).await.ok(),
                false => None,
            };
            Some((id.clone(), losses))
        }));
        reads.await.into_iter().flatten().collect()
    }
}

/// Whether a stream is gone that was saved again after an earlier loss. A pattern for that loss must not hide this one.
fn is_lost_again(absence: &Absence, id: &str, backups: &SystemBackups) -> bool {
    let (Some(saved), Some((backup, _))) = (backups.accounts.get(id), &absence.evidence) else {
        return false;
    };
    let has_orphan = saved
        .found
        .contents
        .get(&absence.stream)
        .is_some_and(|one| one.orphan().is_some());
    let moment = saved
        .moments
        .get(&(absence.stream.clone(), backup.taken_at));
    let is_current = moment.is_none_or(|at| at == "latest")
        && backups
            .systems
            .last()
            .is_some_and(|one| backup.path.starts_with(&one.location));
    absence.kind == AbsenceKind::StreamGone && has_orphan && is_current
}
