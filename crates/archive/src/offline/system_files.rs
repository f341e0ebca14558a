//! Opens and verifies the backup of a system: a record, and an ordinary backup of each account.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::account::{AccountFiles, check_no_collection};
use super::backup_files::BackupFiles;
use super::error::{OfflineError, Result};
use super::packed::check_unpacked;
use super::system::SystemRecord;
use super::verify::VerifyResult;
use super::verify_account::{AccountReport, verify_account};
use crate::layout::SYSTEM_FILE;
use crate::{DefectKind, Defects, Level, ReadCallback, files};

/// The files of a system's backup.
#[derive(Debug, Clone)]
pub struct SystemFiles {
    /// The directory of the backup.
    pub path: PathBuf,
    /// Its record.
    pub record: SystemRecord,
}

impl SystemFiles {
    /// Reads the record of a backup.
    ///
    /// # Errors
    /// If the directory is no backup of a system, or its record is damaged or of a later release.
    pub fn open(path: &Path) -> Result<Self> {
        if !path.exists() {
            return Err(OfflineError::NotFound {
                path: path.to_owned(),
            });
        } else if !files::is_system_backup(path) {
            check_unpacked(path)?;
            check_no_collection(path)?;
            let reason = format!(
                "it has no {SYSTEM_FILE}; name a directory that `lifeboat backup system` has written, or use \
                 `lifeboat restore account`"
            );
            return Err(OfflineError::invalid(path.display(), &reason));
        }
        Ok(Self {
            path: path.to_owned(),
            record: SystemRecord::read(path)?,
        })
    }

    /// Opens the backup of an account, if its streams were saved.
    ///
    /// # Errors
    /// If its directory is missing, or has the backup of another time or account.
    pub fn account(&self, id: &str) -> Result<Option<AccountFiles>> {
        let entry = self.record.accounts.get(id);
        let Some((entry, directory)) = entry.and_then(|one| Some((one, one.directory.as_ref()?)))
        else {
            return Ok(None);
        };
        let path = self.path.join(directory);
        let damaged = |reason: &str| Err(OfflineError::not_a_backup(&path, reason));
        if !AccountFiles::is_account(&path) {
            return damaged("the backup of this account is missing");
        }
        let account = AccountFiles::open(&path)?;
        for stream in &account.streams {
            let origin = BackupFiles::open(&path.join(stream))
                .map(|one| one.origin())
                .unwrap_or_default();
            if origin.account.as_ref().is_some_and(|other| other != id) {
                return damaged(&format!(
                    "its stream {stream} is of {origin}, not of account {}",
                    entry.name
                ));
            }
        }
        if account.record.as_ref().map(|record| &record.began_at) != entry.began_at.as_ref() {
            return damaged(
                "its record is missing, or is not the one that was saved with the other accounts; `lifeboat restore \
                 account` restores it alone",
            );
        }
        Ok(Some(account))
    }

    /// Opens the backups of the accounts whose id and name are selected. Returns them by id, with the defects of the system.
    ///
    /// # Errors
    /// If a backup is not known to be damaged, but can't be read.
    pub fn accounts(
        &self,
        is_selected: impl Fn(&str, &str) -> bool,
    ) -> Result<(BTreeMap<String, AccountFiles>, Defects)> {
        let (mut accounts, mut defects) = (BTreeMap::new(), Defects::default());
        for missing in &self.record.missing {
            defects.push(DefectKind::FewerStreams.of_lack("the system", missing));
        }
        for (id, entry) in self
            .record
            .accounts
            .iter()
            .filter(|(id, one)| is_selected(id, &one.name))
        {
            match self.account(id) {
                Ok(account) => accounts.extend(account.map(|one| (id.clone(), one))),
                Err(OfflineError::NotABackup { reason, .. }) => {
                    defects
                        .push(DefectKind::Manifest.at(format!("account {}", entry.name), reason));
                }
                Err(error) => return Err(error),
            }
        }
        Ok((accounts, defects))
    }
}

/// The report of the verification of a system's backup.
#[derive(Debug, Clone)]
pub struct SystemReport {
    /// The worst result of the system and its accounts.
    pub result: VerifyResult,
    /// The reports of the accounts, by name.
    pub accounts: BTreeMap<String, AccountReport>,
    /// The defects that are in none of them.
    pub defects: Defects,
}

/// Verifies every account of a system's backup.
///
/// # Errors
/// Fails if a file can't be read. Defects are part of the report.
pub fn verify_system(
    system: &SystemFiles,
    level: Level,
    on_read: Option<&ReadCallback>,
) -> Result<SystemReport> {
    let (opened, defects) = system.accounts(|_, _| true)?;
    let (mut all, mut accounts) = (defects.clone(), BTreeMap::new());
    for (id, account) in opened {
        let report = verify_account(&account, level, on_read)?;
        all.append(&report.defects);
        report
            .streams
            .iter()
            .for_each(|stream| all.append(&stream.defects));
        accounts.insert(system.record.accounts[&id].name.clone(), report);
    }
    Ok(SystemReport {
        result: VerifyResult::from_defects(&all),
        accounts,
        defects,
    })
}
