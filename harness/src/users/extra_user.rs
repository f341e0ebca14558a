//! Users with permissions, beside those with which the harness works.

use serde_json::Value;

use super::credentials::Credentials;
use crate::server_config::quote;

/// A user of the first account, or of the system account.
#[derive(Debug, Clone)]
pub struct ExtraUser {
    /// The name and the password.
    pub login: Credentials,
    /// Whether the user belongs to the system account.
    pub is_system: bool,
    /// The `permissions` of a server configuration. Without any, the user may do everything.
    pub permissions: Option<Value>,
}

impl ExtraUser {
    /// Creates a user with a random password. Several clusters can have the same user.
    pub fn new(account: &str, name: &str) -> Self {
        Self {
            login: Credentials::random(account, name),
            is_system: false,
            permissions: None,
        }
    }

    /// Returns its entry in the `users` of an account.
    pub(crate) fn entry(&self) -> String {
        let (name, password) = (quote(&self.login.user), quote(&self.login.password));
        // Servers read JSON, if no bracket directly follows a number.
        let permissions = self
            .permissions
            .as_ref()
            .map(|permissions| format!(", permissions: {permissions:#}"));
        format!(
            "{{ user: {name}, password: {password}{} }}",
            permissions.unwrap_or_default()
        )
    }
}
