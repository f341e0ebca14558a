//! How the steps of a scenario can publish.

use super::Scope;
use crate::spec::at::{At, Result};
use crate::spec::workload::PublishMode;
use lifeboat_archive::model::config::allows_batches;

impl Scope {
    /// Checks the fields of a step that select compare-and-set or batches.
    pub(crate) fn publish_mode(
        &self,
        stream: &str,
        compare_and_set: bool,
        batch: Option<&At<u64>>,
    ) -> Result<()> {
        PublishMode::resolve(compare_and_set, batch, self.setup.workload.payload_bytes)?;
        match batch.filter(|_| !self.configs.get(stream).is_some_and(allows_batches)) {
            Some(batch) => Err(batch.error(format!(
                "`{stream}` accepts no batches: add `allow_atomic = true` to its `config`"
            ))),
            None => Ok(()),
        }
    }
}
