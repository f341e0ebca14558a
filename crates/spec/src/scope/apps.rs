//! The applications that steps can name, and the faults that test them.

use super::Scope;
use crate::at::{At, Result};
use crate::client_fault::Fault;
use lifeboat_model::internal::did_you_mean;

impl Scope {
    /// Checks that `begin_fault` and `end_fault` take turns.
    pub fn expect_open_fault(&self, is_expected: bool) -> Result<()> {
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

    /// Checks that the scenario has an application for a fault of a service.
    pub fn service(&self, fault: Fault, name: Option<&At<String>>) -> Result<()> {
        name.map_or(Ok(()), |name| self.app(name))?;
        if !fault.acts_on_service() {
            return Ok(());
        }
        match self.setup.service(name.map(|name| name.as_str())) {
            None => Err(self.step_error(format!("the fault {fault} needs a service that the drill starts: add an [[app]] table"))),
            Some(app) if fault.needs_dependency() && app.dependencies.is_empty() => {
                Err(self.step_error(format!("the fault {fault} acts on a database or another service: add `dependencies` to app {}", app.name)))
            }
            Some(_) => Ok(()),
        }
    }

    /// Checks that the orders and the work of a step change the result.
    pub fn need_delivery(&self) -> Result<()> {
        if self.setup.checks_delivery {
            return Ok(());
        }
        Err(self.step_error(
            "this step needs `delivery` in [expect]: `at-least-once` or `exactly-once`",
        ))
    }

    pub fn need_orders(&self) -> Result<()> {
        if self
            .steps
            .iter()
            .any(|step| ["send", "drive", "each_call"].contains(step))
        {
            return Ok(());
        }
        Err(self.step_error("no earlier step places orders: add `send` or `drive`"))
    }

    pub fn app(&self, name: &At<String>) -> Result<()> {
        let known: Vec<_> = self.setup.apps.iter().map(|app| &app.name).collect();
        if known.contains(&&**name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &known);
        Err(name.error(format!("no [[app]] table has the name `{name}`{hint}")))
    }
}
