//! Reports the progress of the streams of an account.

use std::sync::Arc;

use super::Progress;
use super::error::BackupError;
use super::summary::{BackupSummary, RestoreSummary};

/// Receives the progress of an account backup or restore.
pub trait AccountProgress: Send + Sync {
    /// Starts the operation with this number of streams.
    fn begin(&self, streams: usize);
    /// Starts a stream. Returns the receiver of its progress.
    fn stream(&self, name: &str) -> Arc<dyn Progress>;
    /// Reports a stream that was backed up.
    fn saved(&self, summary: &BackupSummary);
    /// Reports a stream that an earlier run had backed up.
    fn kept(&self, name: &str);
    /// Reports a stream that was restored.
    fn restored(&self, summary: &RestoreSummary);
    /// Reports a stream that could not be backed up or restored.
    fn failed(&self, name: &str, error: &BackupError);
}

/// Ignores the progress.
impl AccountProgress for () {
    fn begin(&self, _streams: usize) {}
    fn stream(&self, _name: &str) -> Arc<dyn Progress> {
        Arc::new(())
    }
    fn saved(&self, _summary: &BackupSummary) {}
    fn kept(&self, _name: &str) {}
    fn restored(&self, _summary: &RestoreSummary) {}
    fn failed(&self, _name: &str, _error: &BackupError) {}
}
