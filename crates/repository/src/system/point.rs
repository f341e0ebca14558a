//! A restore point of a system.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use time::serde::rfc3339;

use crate::point::{Point, label_of, time_text};
use lifeboat_archive::internal::offline::SystemRecord;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{NameFilter, SystemFilter};

/// A restore point of all accounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemPoint {
    /// Its number, from 1 on.
    pub number: u64,
    /// It has nothing that happened after this time.
    #[serde(with = "rfc3339")]
    pub ended_at: OffsetDateTime,
    /// Its accounts. In place of each JWT, it has the name of the object with that.
    pub record: SystemRecord,
    /// The number of each account's point, by id.
    pub points: BTreeMap<String, u64>,
    /// The accounts that the servers no longer have, by id, with the last time at which they had them.
    pub(super) gone: BTreeMap<String, String>,
    /// The accounts that `--include` leaves out, by id, with the last time at which they were saved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) unselected: BTreeMap<String, String>,
    /// The directories of the accounts that are excluded, by id. No other account may get them.
    pub(super) retired: BTreeMap<String, String>,
}

impl SystemPoint {
    /// See [`Point::time`].
    pub fn time(&self) -> OffsetDateTime {
        label_of(self.began_at())
    }

    fn began_at(&self) -> OffsetDateTime {
        let began_at = OffsetDateTime::parse(&self.record.began_at, &Rfc3339);
        began_at.map_or(self.ended_at, OffsetDateTime::truncate_to_millisecond)
    }

    /// Describes the accounts that the servers no longer have.
    pub(crate) fn describe_gone(&self) -> impl Iterator<Item = String> {
        self.gone.iter().map(|(id, time)| {
            let name = self.record.accounts.get(id).map_or(id, |one| &one.name);
            format!(
                "account {name} has its state of {time}, after which the servers no longer had it"
            )
        })
    }

    /// Describes the accounts that only earlier points have selected.
    pub(super) fn describe_unselected(
        &self,
        is_exported: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = String> {
        let exported = self
            .unselected
            .iter()
            .filter(move |(id, _)| is_exported(id));
        exported.map(|(id, time)| {
            let name = self.record.accounts.get(id).map_or(id, |one| &one.name);
            format!(
                "account {name} has its state of {time}, because later backups have not selected it"
            )
        })
    }

    fn keeps_earlier_state(&self, id: &str) -> bool {
        self.gone.contains_key(id) || self.unselected.contains_key(id)
    }

    /// Keeps an account that the servers no longer have, or that is not selected.
    fn keep_account(&mut self, previous: &Self, id: &str, is_selected: bool) {
        let earlier = &previous.record.accounts[id];
        let mut kept = earlier.clone();
        if self.has_name(&kept.name) {
            id.clone_into(&mut kept.name);
        }
        // Its logins fail too. What it lacked before stays missing.
        let (own, before) = (&self.record, &previous.record);
        let others = (own.missing.iter())
            .filter(|lack| !lack.concerns_account(id) && !lack.concerns_account(&kept.name));
        let lacked = (before.missing.iter()).filter(|lack| lack.concerns_account(&earlier.name));
        self.record.missing = others.chain(lacked).cloned().collect();
        let seen_at = (previous.gone.get(id).or(previous.unselected.get(id)))
            .cloned()
            .unwrap_or_else(|| time_text(previous.ended_at));
        match is_selected {
            true => self.gone.insert(id.to_owned(), seen_at),
            false => self.unselected.insert(id.to_owned(), seen_at),
        };
        self.record.accounts.insert(id.to_owned(), kept);
    }

    fn lacks_part_of(&self, name: &str) -> bool {
        let mut all = self.record.missing.iter();
        all.any(|lack| lack.concerns_account(name))
    }

    fn has_name(&self, name: &str) -> bool {
        self.record.accounts.values().any(|one| one.name == name)
    }

    /// Keeps what the servers no longer have. A backup that runs on after a loss must not hide the accounts that are lost.
    pub(super) fn continue_from(&mut self, previous: &Self, filter: &SystemFilter) {
        self.retired.clone_from(&previous.retired);
        let mut exclusions = filter.clone();
        exclusions.streams = NameFilter::default();
        for (id, earlier) in &previous.record.accounts {
            if !self.record.accounts.contains_key(id) {
                if exclusions.streams_of(id, &earlier.name).is_none() {
                    self.retired
                        .extend(earlier.directory.clone().map(|name| (id.clone(), name)));
                    continue;
                } else if earlier.jwt.is_none() && earlier.directory.is_none() {
                    continue;
                }
                self.keep_account(previous, id, filter.streams_of(id, &earlier.name).is_some());
            }
            let own = &self.record.accounts[id];
            let has_lost_name =
                own.name == *id && own.login.is_none() && !self.has_name(&earlier.name);
            let entry = self.record.accounts.entry(id.clone()).or_default();
            // Without its JWT, the servers know only the key of an account.
            if has_lost_name {
                entry.name.clone_from(&earlier.name);
                self.record.missing = rename_account(&self.record.missing, id, &entry.name);
            }
            entry.directory.clone_from(&earlier.directory);
            entry.login = entry.login.take().or_else(|| earlier.login.clone());
            if entry.jwt.is_some() && entry.jwt_issued_at < earlier.jwt_issued_at {
                entry.jwt = None;
                let text = format!(
                    "the servers have an older JWT of account {} than an earlier point, which is kept; run `lifeboat triage`",
                    entry.name
                );
                self.record.notes.add(topics::BACKUP_REMARK, text);
            }
            if entry.jwt.is_none() {
                (entry.jwt, entry.jwt_issued_at) = (earlier.jwt.clone(), earlier.jwt_issued_at);
            }
            if entry.login.is_none() && entry.streams.is_empty() {
                entry.streams.clone_from(&earlier.streams);
            }
            // `last-good` can bring back a deleted stream.
            for import in &earlier.imports {
                if !entry
                    .imports
                    .iter()
                    .any(|own| (&own.api, &own.stream) == (&import.api, &import.stream))
                {
                    entry.imports.push(import.clone());
                }
            }
            let clusters = std::mem::replace(&mut entry.clusters, earlier.clusters.clone());
            entry.clusters.extend(clusters);
            self.points
                .extend(previous.points.get(id).map(|number| (id.clone(), *number)));
        }
    }

    /// Returns the directory of an account. It stays the same when the account is renamed.
    pub(super) fn assign_directory(&mut self, id: &str) -> String {
        let own = self.retired.remove(id);
        let mut name = own.unwrap_or_else(|| self.record.assign_directory(id));
        if self
            .retired
            .values()
            .any(|other| other.eq_ignore_ascii_case(&name))
        {
            name = format!("{name}_{}", self.number);
        }
        self.record
            .accounts
            .entry(id.to_owned())
            .or_default()
            .directory = Some(name.clone());
        name
    }

    /// Names the accounts that keep the streams of an earlier point, unless it says why already.
    pub(super) fn report_unread(&mut self, is_read: impl Fn(&str) -> bool) {
        let unread = self.record.accounts.iter().filter(|(id, one)| {
            self.points.contains_key(*id) && !self.keeps_earlier_state(id) && !is_read(&one.name)
        });
        for name in &Vec::from_iter(unread.map(|(_, one)| one.name.clone())) {
            if !self.lacks_part_of(name) {
                self.record
                    .missing
                    .push(SystemRecord::describe_lacking_streams(
                        name,
                        "has no working login, so its earlier state is kept",
                    ));
            }
        }
    }

    /// Gives the point of an account the number and the times of this point, which are those that users see and select. An
    /// account that has not changed gets no new point, so its own can be older.
    pub fn adopt(&self, id: &str, mut point: Point) -> Point {
        let entry = self.record.accounts.get(id);
        let is_read = !self.keeps_earlier_state(id)
            && entry.is_some_and(|account| !self.lacks_part_of(&account.name));
        if is_read {
            point.began_at = self.began_at();
            point.ended_at = point.ended_at.max(self.ended_at);
        }
        point.number = self.number;
        point
    }

    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.points == other.points
            && self.gone == other.gone
            && self.unselected == other.unselected
            && self.record.accounts == other.record.accounts
            && self.record.missing == other.record.missing
    }
}

/// Gives an account its name in the findings that know only its key.
fn rename_account(lacks: &Findings, key: &str, name: &str) -> Findings {
    let renamed = lacks.iter().cloned().map(|mut lack| {
        if !lack.concerns_account(key) {
            return lack;
        }
        lack.text = lack.text.replacen(key, name, 1);
        lack.of_account(name)
    });
    renamed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_model::internal::finding::Finding;

    fn point(accounts: &[&str], missing: &[&Finding]) -> SystemPoint {
        let mut record = SystemRecord::default();
        for name in accounts {
            record.accounts.entry((*name).into()).or_default().name = (*name).into();
            record.assign_directory(name);
        }
        record.missing = missing.iter().copied().cloned().collect();
        SystemPoint {
            number: 1,
            ended_at: OffsetDateTime::UNIX_EPOCH,
            record,
            points: accounts.iter().map(|name| ((*name).into(), 1)).collect(),
            gone: BTreeMap::new(),
            unselected: BTreeMap::new(),
            retired: BTreeMap::new(),
        }
    }

    #[test]
    fn account_that_is_gone_takes_no_lack_of_one_with_a_longer_name() {
        let both = ["shop", "shop eu"];
        let old = &SystemRecord::describe_lacking_streams("shop eu", "was slow");
        let new = &SystemRecord::describe_lacking_streams("shop eu", "has no login");
        let mut next = point(&["shop eu"], &[new]);
        next.continue_from(&point(&both, &[old]), &SystemFilter::default());
        assert_eq!(Vec::from_iter(&next.record.missing), [new]);

        let mut unread = point(&both, &[new]);
        unread.report_unread(|_| false);
        assert!(
            unread.record.missing.sentences()[1].starts_with("account shop has no working login")
        );
    }
}
