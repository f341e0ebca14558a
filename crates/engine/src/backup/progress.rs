//! The progress of a single backup or restore.

/// Receives the progress of a transfer. The methods are called often, so they must return quickly.
pub trait Progress: Send + Sync {
    /// Starts a phase, such as `sending`. `total` is its number of steps, if known.
    fn phase(&self, name: &'static str, total: Option<u64>);
    /// Reports how many steps of the phase are done.
    fn done(&self, steps: u64);
    /// Reports an event that users should know about, such as a retry.
    fn note(&self, _text: &str) {}
}

/// Ignores all progress.
impl Progress for () {
    fn phase(&self, _name: &'static str, _total: Option<u64>) {}
    fn done(&self, _steps: u64) {}
}
