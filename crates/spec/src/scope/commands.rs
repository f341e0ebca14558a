//! The commands of steps, and the backups that they make and restore.

use lifeboat_model::internal::did_you_mean;

use super::Scope;
use crate::at::{At, Result};
use crate::programs::command::CommandSpec;

impl Scope {
    pub fn add_command(&mut self, command: CommandSpec) {
        self.effects.runs_commands = true;
        self.setup.step_commands.push(command);
    }

    pub fn add_command_backup(&mut self, name: &At<String>) -> Result<()> {
        self.add_backup(name, None)?;
        self.command_backups.insert((**name).clone());
        Ok(())
    }

    pub fn restore_by_command(&mut self, name: &At<String>) -> Result<()> {
        self.effects.restores = true;
        self.effects.restores_by_command = true;
        if self.backups.contains_key(&**name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &self.backups.keys().collect::<Vec<_>>());
        Err(name.error(format!("no earlier step makes a backup `{name}`{hint}")))
    }

    /// Checks that the drill has the files of a backup.
    pub(super) fn restore_by_step(&mut self, name: &At<String>) -> Result<()> {
        self.effects.restores = true;
        if self.system_backups.contains(&**name) {
            return Err(name.error(format!(
                "`{name}` is the backup of a system: use `restore_system`"
            )));
        }
        if !self.command_backups.contains(&**name) {
            return Ok(());
        }
        Err(name.error(format!(
            "a command makes the backup `{name}`: restore it with `exec` and `restores`"
        )))
    }
}
