//! Reports the streams of all accounts to one receiver, as `ACCOUNT/STREAM`.

use std::sync::Arc;

use crate::backup::{AccountProgress, BackupError, BackupSummary, Progress, RestoreSummary};

/// The progress of one account of a system.
pub struct SystemProgress<'a> {
    pub account: &'a str,
    pub all: &'a dyn AccountProgress,
}

impl SystemProgress<'_> {
    fn label(&self, stream: &str) -> String {
        format!("{}/{stream}", self.account)
    }
}

impl AccountProgress for SystemProgress<'_> {
    /// The system begins once, with the streams of all accounts.
    fn begin(&self, _streams: usize) {}

    fn stream(&self, name: &str) -> Arc<dyn Progress> {
        self.all.stream(&self.label(name))
    }

    fn saved(&self, summary: &BackupSummary) {
        let mut summary = summary.clone();
        summary.manifest.stream = self.label(&summary.manifest.stream);
        self.all.saved(&summary);
    }

    fn kept(&self, name: &str) {
        self.all.kept(&self.label(name));
    }

    fn restored(&self, summary: &RestoreSummary) {
        self.all.restored(&RestoreSummary {
            stream: self.label(&summary.stream),
            ..summary.clone()
        });
    }

    fn failed(&self, name: &str, error: &BackupError) {
        self.all.failed(&self.label(name), error);
    }
}
