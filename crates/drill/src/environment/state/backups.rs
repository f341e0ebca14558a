//! The backups that steps have named, and their transfers in the background.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::environment::background_transfers::Transfer;
use crate::environment::step_error::{Outcome, not_run};

#[derive(Clone)]
pub(crate) struct NamedBackup {
    pub(crate) stream: String,
    pub(crate) path: PathBuf,
}

#[derive(Default)]
pub(crate) struct Backups {
    named: Mutex<BTreeMap<String, NamedBackup>>,
    /// By the name of their backup.
    transfers: Mutex<BTreeMap<String, Transfer>>,
}

impl Backups {
    pub(crate) fn add(&self, backup: &str, stream: &str, path: PathBuf) {
        let stream = stream.to_owned();
        let named = NamedBackup { stream, path };
        self.named.lock().insert(backup.to_owned(), named);
    }

    pub(crate) fn get(&self, backup: &str) -> Outcome<NamedBackup> {
        let named = self.named.lock().get(backup).cloned();
        named.ok_or_else(|| not_run(format!("there is no backup `{backup}`")))
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.named.lock().keys().cloned().collect()
    }

    pub(crate) fn add_transfer(&self, backup: &str, transfer: Transfer) {
        self.transfers.lock().insert(backup.to_owned(), transfer);
    }

    pub(crate) fn take_transfer(&self, backup: &str) -> Outcome<Transfer> {
        let transfer = self.transfers.lock().remove(backup);
        transfer.ok_or_else(|| not_run(format!("no transfer of backup `{backup}` is in progress")))
    }

    pub(crate) fn cancel_transfers(&self) {
        self.transfers.lock().clear();
    }
}
