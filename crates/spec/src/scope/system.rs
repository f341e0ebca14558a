//! What steps can do with several accounts, and with an operator.

use super::Scope;
use crate::at::{At, Result};

impl Scope {
    /// Rejects a step that would leave out all accounts but the first.
    pub fn need_one_account(&self, step: &str) -> Result<()> {
        if self.setup.cluster.other_accounts.is_empty() {
            return Ok(());
        }
        Err(self.step_error(format!(
            "`{step}` does not work with several accounts: use `backup_system`, `restore_system` or `exec`"
        )))
    }

    pub fn need_operator(&self, feature: &str) -> Result<()> {
        if self.cluster().has_operator {
            return Ok(());
        }
        Err(self.step_error(format!("`{feature}` needs `operator = true` in [cluster]")))
    }

    pub fn add_system_backup(&mut self, name: &At<String>) -> Result<()> {
        self.add_backup(name, None)?;
        self.system_backups.insert((**name).clone());
        Ok(())
    }

    /// Checks that a backup is one of a system.
    pub fn restore_system(&mut self, name: &At<String>, has_streams: bool) -> Result<()> {
        if !self.system_backups.contains(&**name) {
            self.restore_by_step(name)?;
            return Err(name.error(format!("no earlier step makes a system backup `{name}`")));
        }
        self.effects.restores |= has_streams;
        Ok(())
    }
}
