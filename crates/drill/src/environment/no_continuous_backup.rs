//! Replaces the continuous backup in a build without the feature `repository`.

#[derive(Default)]
pub(crate) struct ContinuousBackup(());

impl ContinuousBackup {
    pub(crate) fn begin_step(&self, _kind: &'static str) {}

    pub(crate) fn stop(&self) {}
}
