//! The record of a system's backup (`lifeboat-system.json`): its accounts, their JWTs, and the streams that they import.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::disk::digest::sha256;
use super::disk::staging::replace_json;
use super::document::read_document;
use super::error::{OfflineError, Result};
use crate::compat;
use crate::layout::SYSTEM_FILE;
use lifeboat_model::internal::Origin;
use lifeboat_model::internal::finding::{Detail, Finding, Findings, stored, topics};

/// Version 2 has findings in place of sentences.
const VERSION: u32 = 2;
/// The most characters of an account's name in that of its directory.
const MAX_NAME: usize = 64;

/// What a system had, and what was saved of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SystemRecord {
    /// The domain and the clusters.
    pub origin: Origin,
    /// Time at which the backup began, RFC 3339.
    pub began_at: String,
    /// Time at which the last stream was saved, RFC 3339. Points of a repository have their own.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ended_at: String,
    /// Version of Lifeboat.
    pub lifeboat: String,
    /// The selected accounts, by id: the public key with an operator, and the name without one.
    pub accounts: BTreeMap<String, AccountEntry>,
    /// What the backup lacks beyond that which its accounts record.
    #[serde(with = "stored")]
    pub missing: Findings,
    /// Additional information.
    #[serde(with = "stored")]
    pub notes: Findings,
}

/// An account in the backup of a system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AccountEntry {
    /// Its name. No other account of the backup has it.
    pub name: String,
    /// The name of the directory with its streams, if they were saved.
    pub directory: Option<String>,
    /// When the backup in that directory began. One of another time does not fit the other accounts.
    pub began_at: Option<String>,
    /// Its JWT, which has public keys only.
    pub jwt: Option<String>,
    /// When its JWT was issued, in seconds since 1970. Repositories can encrypt the JWT itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt_issued_at: Option<u64>,
    /// The streams that had to be saved. A point has them only if the account had no login.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub streams: BTreeSet<String>,
    /// Whether it had streams that the patterns of the backup did not select.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_other_streams: bool,
    /// Where its login came from.
    pub login: Option<LoginSource>,
    /// The streams of other accounts that it copies.
    pub imports: Vec<ImportedStream>,
    /// In a system with gateways, the cluster of each stream that has no placement.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clusters: BTreeMap<String, String>,
}

/// Where a login is kept. It has no secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoginSource {
    /// A context of the `nats` CLI.
    Context(String),
    /// A directory with credentials files.
    CredsDir(PathBuf),
}

/// The upstream of a mirror or a source with an external API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ImportedStream {
    /// The prefix of the API.
    pub api: String,
    /// The name of the stream.
    pub stream: String,
    /// The id of its account.
    pub account: String,
}

#[derive(Serialize, Deserialize)]
struct RecordFile {
    version: u32,
    #[serde(flatten)]
    record: SystemRecord,
    sha256: String,
}

fn is_portable(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || letter == '-'
}

impl SystemRecord {
    /// Returns the finding about something that the backup lacks of an account.
    pub fn describe_lack(account: &str, text: String) -> Finding {
        Finding::new(topics::INCOMPLETE_BACKUP, text).of_account(account)
    }

    /// Returns the finding about streams of an account that the backup lacks. `predicate` follows the account's name.
    pub fn describe_lacking_streams(account: &str, predicate: impl fmt::Display) -> Finding {
        let text = format!("account {account} {predicate}");
        Self::describe_lack(account, text).with(Detail::AccountStreams)
    }

    /// Removes what it lacks of the streams of the accounts that `is_left_out` selects by their ids and entries.
    pub fn ignore_lacks_of(&mut self, is_left_out: impl Fn(&str, &AccountEntry) -> bool) {
        let left_out = self
            .accounts
            .iter()
            .filter(|(id, entry)| is_left_out(id, entry));
        for (_, entry) in left_out {
            self.missing.retain(|lack| {
                !(lack.is(Detail::AccountStreams) && lack.concerns_account(&entry.name))
            });
        }
    }

    /// Gives an account a directory that no other has, also on a file system that ignores case. Returns its name.
    pub fn assign_directory(&mut self, id: &str) -> String {
        let entry = self.accounts.entry(id.to_owned()).or_default();
        if let Some(directory) = &entry.directory {
            return directory.clone();
        }
        let letters = entry.name.chars().take(MAX_NAME);
        let mut name: String = letters
            .map(|one| if is_portable(one) { one } else { '_' })
            .collect();
        let mut others = self.accounts.values().flat_map(|other| &other.directory);
        if name.is_empty() || others.any(|other| other.eq_ignore_ascii_case(&name)) {
            name = format!("{name}_{}", &sha256(id.as_bytes())[..12]);
        }
        self.accounts.entry(id.to_owned()).or_default().directory = Some(name.clone());
        name
    }

    /// Whether no directory of an account leads out of the backup.
    pub fn has_valid_directories(&self) -> bool {
        let mut directories = self.accounts.values().flat_map(|one| &one.directory);
        directories.all(|name| !name.is_empty() && name.chars().all(is_portable))
    }

    /// Returns the digest that a file of this version has.
    fn digest(&self, version: u32) -> String {
        let mut content = json!(self);
        if version == 1 {
            content["missing"] = json!(self.missing);
            content["notes"] = json!(self.notes);
        }
        sha256(content.to_string().as_bytes())
    }

    /// Writes the record into the directory of a backup.
    pub fn write(&self, directory: &Path) -> Result<()> {
        let file = RecordFile {
            version: VERSION,
            record: self.clone(),
            sha256: self.digest(VERSION),
        };
        replace_json(&directory.join(SYSTEM_FILE), &file).map(drop)
    }

    pub(super) fn read(directory: &Path) -> Result<Self> {
        let path = directory.join(SYSTEM_FILE);
        let read = read_document::<RecordFile>(&path, VERSION, compat::upgrade_system_record)
            .map(|(file, _)| file);
        let damage = match read {
            Ok(file) if file.sha256 != file.record.digest(file.version) => {
                String::from("it differs from its SHA-256")
            }
            Ok(file) if !file.record.has_valid_directories() => {
                String::from("it has an invalid `directory`")
            }
            Ok(file) => return Ok(file.record),
            Err(error) => error.into_damage()?,
        };
        let reason = format!(
            "{damage}; `lifeboat restore account` still restores the directory of each account"
        );
        Err(OfflineError::not_a_backup(&path, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_names_get_different_directories_inside_the_backup() {
        let (mut record, long) = (SystemRecord::default(), "x".repeat(300));
        let names = ["shop", "SHOP", "..", "__", "a/b", "$G", "", &long];
        let directories = names.map(|name| {
            record.accounts.entry(name.into()).or_default().name = name.into();
            record.assign_directory(name).to_lowercase()
        });
        assert_eq!(directories[0], "shop");
        assert_eq!(BTreeSet::from(directories).len(), names.len());
        assert!(record.has_valid_directories());
    }

    #[test]
    fn ignores_only_the_streams_of_the_accounts_that_are_left_out() {
        let mut record = SystemRecord::default();
        for name in ["shop", "shop eu"] {
            let entry = record.accounts.entry(name.to_owned()).or_default();
            entry.name = name.to_owned();
            record.missing.push(SystemRecord::describe_lacking_streams(
                name,
                "was not saved",
            ));
        }
        record
            .missing
            .push(Finding::new(topics::INCOMPLETE_BACKUP, "its JWT").of_account("shop"));
        record.ignore_lacks_of(|id, _| id == "shop");
        assert_eq!(
            record.missing.sentences(),
            ["account shop eu was not saved", "its JWT"]
        );
    }
}
