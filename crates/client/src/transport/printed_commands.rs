//! The commands that Lifeboat prints for a connection.

use std::path::Path;

use super::connection::Connection;

impl Connection {
    /// Returns the `lifeboat` command that restores a backup through a connection like this one, between backticks. It is
    /// quoted for a shell, and has no secrets.
    pub fn restore_command(&self, backup: &Path) -> String {
        (self.options).command("restore stream --if-exists replace", backup)
    }

    /// Like [`Self::restore_command`], for any command and arguments.
    pub fn command_line(&self, command: &str, arguments: &[String]) -> String {
        self.options.command_with(command, arguments)
    }
}
