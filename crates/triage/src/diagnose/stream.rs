//! A stream that is being judged, and its backups.
//!
//! The backups of all directories and repositories count, in the order of their times. The newest is restored, unless it was taken
//! after the stream had returned empty. If ORDERS was wiped on Tuesday morning, Monday night's backup is chosen. In a repository, that
//! is the point before the last incident.

use std::collections::BTreeSet;

use glob::Pattern;
use serde_json::Value;
use time::Duration;

use crate::audit::span_text;
use crate::diagnosis::Diagnosis;
use crate::options::TriageOptions;
use crate::outage::{Basis, Need};
use crate::result::Case::{NeedsRestore, Unknown};
use crate::situation::Situation;
use lifeboat_engine::internal::backup::Baseline;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{
    Absence, AccountBackups, Backup, acceptance_of, is_dismissed,
};
use lifeboat_engine::internal::survey::Placement;
use lifeboat_model::internal::count;

#[derive(Clone, Copy)]
pub(crate) struct Stream<'a> {
    pub(crate) situation: &'a Situation,
    pub(crate) options: &'a TriageOptions,
    pub(crate) undecided: &'a [String],
    pub(crate) key: &'a StreamKey,
}

impl<'a> Stream<'a> {
    pub(crate) fn backups(self) -> Option<&'a AccountBackups> {
        Some(
            &self
                .options
                .backups
                .as_ref()?
                .accounts
                .get(&self.key.account)?
                .found,
        )
    }

    /// Returns its newest backup, and the last one before a wipe or a purge.
    pub(super) fn newest_and_orphan(self) -> Option<(&'a Backup, Option<&'a Backup>)> {
        let (found, name) = (self.backups()?, &self.key.name);
        let newest = found.backups.newest.get(name)?;
        let mut lost = self
            .absences()
            .filter(|absence| absence.is_major())
            .filter_map(|one| Some(&one.evidence.as_ref()?.0));
        // A backup of an outage that has ended is no other history.
        let is_missed = |orphan: &&Backup| {
            newest.messages == 0
                || self
                    .absences()
                    .any(|absence| absence.backup() == Some(orphan))
        };
        Some((
            newest,
            found
                .contents
                .get(name)?
                .orphan()
                .filter(is_missed)
                .or_else(|| lost.find(|one| *one != newest)),
        ))
    }

    /// A nightly backup also saves a stream that has returned empty.
    pub(crate) fn best_backup(self) -> Option<&'a Backup> {
        let (newest, orphan) = self.newest_and_orphan()?;
        Some(orphan.filter(|_| newest.messages == 0).unwrap_or(newest))
    }

    pub(crate) fn baseline_of(self, backup: &Backup) -> Option<&'a Baseline> {
        let content = self.backups()?.contents.get(&self.key.name)?;
        let earlier = content.earlier.iter().find(|(one, _)| one == backup);
        Some(earlier.map_or(&content.baseline, |(_, baseline)| baseline))
    }

    pub(crate) fn absences(self) -> impl Iterator<Item = &'a Absence> {
        self.situation.absences.get(self.key).into_iter().flatten()
    }

    /// Says how to accept an absence.
    pub(crate) fn acceptance(self, absence: Option<&Absence>) -> String {
        match absence.filter(|absence| absence.backup().is_some()) {
            Some(absence) => acceptance_of(&self.name_of(Some(absence))),
            None => String::from("pass --accept if that is intended"),
        }
    }

    pub(super) fn how_to_read(self, backup: Option<&Backup>) -> &'static str {
        let saved =
            (self.options.backups.as_ref()).and_then(|all| all.accounts.get(&self.key.account));
        match saved
            .zip(backup)
            .is_some_and(|(all, one)| all.newest_points.contains_key(&one.path))
        {
            true => "with `lifeboat cat --repo`",
            false => "with `lifeboat cat`",
        }
    }

    /// Returns the name of an absent consumer, or else of the stream.
    fn name_of(self, absence: Option<&Absence>) -> String {
        let label = self.situation.label(self.key);
        match absence.and_then(|absence| absence.consumer.as_ref()) {
            Some(consumer) => format!("{label}/{consumer}"),
            None => label,
        }
    }

    /// Lets the user accept a diagnosis. It can be recorded only beside a backup that shows the `absence`.
    pub(super) fn acceptable(
        self,
        mut diagnosis: Diagnosis,
        absence: Option<&Absence>,
    ) -> Diagnosis {
        let pattern = Pattern::escape(&self.name_of(absence));
        match absence.and_then(Absence::backup) {
            Some(_) => diagnosis.acceptances.push(pattern),
            None => diagnosis.dismissals.push(pattern),
        }
        diagnosis
    }

    pub(crate) fn is_dismissed(self) -> bool {
        let account = self.situation.account_name(&self.key.account);
        is_dismissed(Some(account), &self.key.name, &self.options.dismissed)
    }

    /// Names a backup, or the point of a repository.
    pub(crate) fn place(self, backup: &Backup) -> String {
        let at = self
            .options
            .moment_of(self.key, backup)
            .map(|at| format!(" --at {at}"));
        format!("{}{}", backup.path.display(), at.unwrap_or_default())
    }

    pub(crate) fn restore(self, backup: &Backup, reason: &str) -> Diagnosis {
        let age_ns = self.situation.time_ns - backup.taken_at.unix_timestamp_nanos();
        let age = Duration::nanoseconds(age_ns.try_into().unwrap_or(0));
        let age = span_text(age.try_into().unwrap_or_default());
        let mut detail = format!(
            "{reason}; {} has {} and is {age} old, so it lacks what came after sequence {}",
            self.place(backup),
            count(backup.messages, "message"),
            backup.last_sequence
        );
        detail.extend(
            backup
                .missing
                .iter()
                .flat_map(|part| ["; the backup is incomplete: ", &part.text]),
        );
        let saved = self
            .baseline_of(backup)
            .and_then(Baseline::topology)
            .cloned();
        let seen = self.situation.seen(self.key);
        let basis = match seen.is_none_or(|seen| seen.info.state.messages == 0) {
            true => Basis::Fact,
            false => Basis::Suspicion,
        };
        let diagnosis = Diagnosis {
            need: Need::Restore(basis),
            evidence: Some(backup.clone()),
            backup: Some(backup.clone()),
            ..Diagnosis::new(NeedsRestore, detail)
        };
        let call = self.situation.call();
        if call.members.is_empty() {
            return diagnosis;
        }
        let placement = Placement::new(&saved.map_or(Value::Null, Value::Object), 0);
        // The stream that exists has its own reservation.
        let holders = BTreeSet::from_iter(
            seen.into_iter()
                .flat_map(|one| one.replicas.keys().cloned()),
        );
        let lacking = placement
            .replicas
            .saturating_sub(holders.len() + placement.spares(call, &holders, None).len());
        diagnosis.with_new_nodes(placement, lacking)
    }

    pub(super) fn if_lasting(self, diagnosis: Diagnosis) -> Diagnosis {
        match self.situation.observed.is_lasting {
            true => diagnosis,
            false => Diagnosis::new(
                Unknown,
                format!("{}; that can be temporary", diagnosis.detail),
            )
            .needing(Need::Nothing, []),
        }
    }
}
