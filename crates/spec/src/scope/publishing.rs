//! How the steps of a scenario can publish.

use super::Scope;
use crate::at::{At, Result};
use crate::stream::subjects_of;
use crate::workload::PublishMode;
use lifeboat_check::model::matches;
use lifeboat_model::internal::config::allows_batches;

impl Scope {
    /// Checks that a stream has the subjects to which a step publishes. `pattern` is their text in the scenario.
    pub fn publish_to(
        &mut self,
        stream: &At<String>,
        pattern: &At<String>,
        subjects: &[String],
    ) -> Result<()> {
        let expected = subjects_of(&self.stream(stream)?.expect.config);
        let current = self
            .configs
            .get(&**stream)
            .into_iter()
            .flat_map(subjects_of);
        let known = Vec::from_iter(current.chain(expected));
        let is_unknown = |subject: &&String| !known.iter().any(|known| matches(known, subject));
        if let Some(subject) = subjects.iter().find(is_unknown) {
            return Err(pattern.error(format!(
                "{stream} does not listen on `{subject}`; its subjects are {}",
                known.join(", ")
            )));
        }
        if let Some(spec) = self.stream_mut(stream) {
            spec.details
                .subjects_of_steps
                .extend(subjects.iter().cloned());
        }
        Ok(())
    }

    /// Checks the fields of a step that select compare-and-set or batches.
    pub fn publish_mode(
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
