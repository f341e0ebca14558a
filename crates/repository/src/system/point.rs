//! A restore point of a system.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::serde::rfc3339;

use crate::point::{Point, time_text};
use lifeboat_archive::model::SystemFilter;
use lifeboat_archive::offline::SystemRecord;

/// A restore point of all accounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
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
    /// The directories of the accounts that are no longer selected, by id. No other account may get them.
    pub(super) retired: BTreeMap<String, String>,
}

fn mentions(text: &str, account: &str) -> bool {
    text.contains(&format!("account {account} "))
}

impl SystemPoint {
    /// Describes the accounts that the servers no longer have.
    pub fn describe_gone(&self) -> impl Iterator<Item = String> {
        self.gone.iter().map(|(id, time)| {
            let name = self.record.accounts.get(id).map_or(id, |one| &one.name);
            format!(
                "account {name} has its state of {time}, after which the servers no longer had it"
            )
        })
    }

    /// Keeps what the servers no longer have. A backup that runs on after a loss must not hide the accounts that are lost.
    pub(super) fn continue_from(&mut self, previous: &Self, filter: &SystemFilter) {
        self.retired.clone_from(&previous.retired);
        for (id, earlier) in &previous.record.accounts {
            if !self.record.accounts.contains_key(id) {
                if filter.streams_of(id, &earlier.name).is_none() {
                    self.retired
                        .extend(earlier.directory.clone().map(|name| (id.clone(), name)));
                    continue;
                } else if earlier.jwt.is_none() && earlier.directory.is_none() {
                    continue;
                }
                let mut kept = earlier.clone();
                if self
                    .record
                    .accounts
                    .values()
                    .any(|one| one.name == kept.name)
                {
                    kept.name.clone_from(id);
                }
                // Its logins fail too. What it lacked before stays missing.
                self.record
                    .missing
                    .retain(|text| !mentions(text, id) && !mentions(text, &kept.name));
                let lacked = previous
                    .record
                    .missing
                    .iter()
                    .filter(|text| mentions(text, &earlier.name));
                self.record.missing.extend(lacked.cloned());
                let seen_at = previous
                    .gone
                    .get(id)
                    .cloned()
                    .unwrap_or_else(|| time_text(previous.ended_at));
                self.gone.insert(id.clone(), seen_at);
                self.record.accounts.insert(id.clone(), kept);
            }
            let entry = self.record.accounts.entry(id.clone()).or_default();
            entry.directory.clone_from(&earlier.directory);
            entry.login = entry.login.take().or_else(|| earlier.login.clone());
            if entry.jwt.is_some() && entry.jwt_issued_at < earlier.jwt_issued_at {
                entry.jwt = None;
                self.record.notes.push(format!(
                    "the servers have an older JWT of account {} than an earlier point, which is kept; run `lifeboat triage`",
                    entry.name
                ));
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
        let saved = self
            .record
            .accounts
            .iter()
            .filter(|(id, _)| self.points.contains_key(*id) && !self.gone.contains_key(*id));
        for name in saved
            .map(|(_, one)| &one.name)
            .filter(|name| !is_read(name))
        {
            if !self.record.missing.iter().any(|text| mentions(text, name)) {
                self.record.missing.push(format!(
                    "account {name} has no working login, so its earlier state is kept"
                ));
            }
        }
    }

    /// Returns until when an account is known to have had the state of its point. One that has not changed gets no new point.
    pub(super) fn moment_of(&self, id: &str, own: &Point) -> OffsetDateTime {
        let is_named = |name: &str| self.record.missing.iter().any(|text| mentions(text, name));
        let entry = self.record.accounts.get(id);
        match !self.gone.contains_key(id) && entry.is_some_and(|one| !is_named(&one.name)) {
            true => own.ended_at.max(self.ended_at),
            false => own.ended_at,
        }
    }

    pub(super) fn has_content_of(&self, other: &Self) -> bool {
        self.points == other.points
            && self.gone == other.gone
            && self.record.accounts == other.record.accounts
            && self.record.missing == other.record.missing
    }
}
