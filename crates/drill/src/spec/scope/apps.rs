//! The applications that steps can name, and the faults that test them.

use super::Scope;
use crate::spec::at::{At, Result};
use lifeboat_archive::model::did_you_mean;

impl Scope {
    /// Checks that `begin_fault` and `end_fault` take turns.
    pub(crate) fn expect_open_fault(&self, is_expected: bool) -> Result<()> {
        let last = self
            .steps
            .iter()
            .rfind(|kind| ["begin_fault", "end_fault"].contains(kind));
        match (last == Some(&"begin_fault"), is_expected) {
            (true, false) => Err(self.step_error(
                "the previous fault has not ended: add `end_fault`, or leave `during` first",
            )),
            (false, true) => Err(self.step_error("no fault has begun: add `begin_fault`")),
            (true, true) | (false, false) => Ok(()),
        }
    }

    pub(crate) fn app(&self, name: &At<String>) -> Result<()> {
        let known: Vec<_> = self.setup.apps.iter().map(|app| &app.name).collect();
        if known.contains(&&**name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &known);
        Err(name.error(format!("no [[app]] table has the name `{name}`{hint}")))
    }
}
