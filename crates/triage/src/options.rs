//! The options of a triage.

use std::time::Duration;

use glob::Pattern;

use crate::audit::SystemBackups;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{Backup, is_account_dismissed};
use lifeboat_engine::internal::system::Logins;
use lifeboat_model::internal::finding::{Allowances, Finding, Topic};

/// What the user knows.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TriageOptions {
    /// The names or ids of the servers that will never return with their disks.
    pub lost: Vec<String>,
    /// The backups. Without them, a stream that has lost all replicas can go unnoticed.
    pub backups: Option<SystemBackups>,
    /// With a login, the meta leader also lists those streams of an account whose servers are all silent.
    pub logins: Logins,
    /// The streams and consumers that were deleted, purged or left empty on purpose.
    pub dismissed: Vec<Pattern>,
    /// The findings and gaps that the user accepts.
    pub allowances: Allowances,
    /// The options with which the commands of the steps reach the system account, such as `--sys-context` and `sys`.
    pub system_words: Vec<String>,
    /// The options that name the backups in those commands, such as `--backups` and `nightly`.
    pub backup_words: Vec<String>,
    /// Further options with which a step repeats the triage, such as `--time-limit` and `2m`.
    pub triage_words: Vec<String>,
    /// The files with the keys of encrypted repositories, for the commands of the steps.
    pub identities: Vec<String>,
    /// Whether a program reads the steps, so that their commands must not ask.
    pub is_for_program: bool,
    /// Whether copies are compared only where another history would begin. Such a triage can't show that a system is healthy.
    pub is_preliminary: bool,
    /// What has no response in this time is unknown.
    pub within: Duration,
}

impl TriageOptions {
    /// Whether a whole account is dismissed, as with `shop/*`.
    pub(crate) fn dismisses_account(&self, name: &str) -> bool {
        is_account_dismissed(name, &self.dismissed)
    }

    /// Whether the user accepts a topic for a stream, such as `shop/ORDERS`.
    pub(crate) fn allows(&self, topic: Topic, label: &str) -> bool {
        self.allowances
            .covers(&Finding::new(topic, "").of_stream(label))
    }

    /// Returns the value of `--at` that a backup needs.
    pub(crate) fn moment_of(&self, key: &StreamKey, backup: &Backup) -> Option<&str> {
        let moments = &self.backups.as_ref()?.accounts.get(&key.account)?.moments;
        moments
            .get(&(key.name.clone(), backup.taken_at))
            .map(String::as_str)
    }
}

impl Default for TriageOptions {
    fn default() -> Self {
        Self {
            lost: Vec::new(),
            backups: None,
            logins: Logins::default(),
            dismissed: Vec::new(),
            allowances: Allowances::default(),
            system_words: Vec::new(),
            backup_words: Vec::new(),
            triage_words: Vec::new(),
            identities: Vec::new(),
            is_for_program: false,
            is_preliminary: false,
            within: Duration::from_secs(12),
        }
    }
}
