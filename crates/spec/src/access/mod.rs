//! Who may connect to the user's servers, and how: their users, permissions and TLS.
//!
//! A drill keeps the names and permissions, and gives each user a new password. No secret of production is kept or checked.

mod certificates;
mod config;
mod jwt;
mod saved_commands;
mod scripts;
mod secrets;

use std::path::Path;

use lifeboat_client::internal::Jwt;
use lifeboat_harness::internal::ExtraUser;
use lifeboat_harness::{ConfigError, Credentials};
use lifeboat_model::internal::did_you_mean;

pub use certificates::Certificates;
pub use config::{Account, TlsRules, account_of_login};
use config::{ConfiguredAccess, ConfiguredUser};
pub use jwt::{bar_of, permissions_of, read_jwt};
use lifeboat_check::history::Bar;
pub use saved_commands::{command_name, insert_secrets, remove_secrets};
pub use scripts::{MAX_SCRIPTS, Scripts};
pub use secrets::Secrets;

/// The users and the TLS of production.
#[derive(Debug, Clone, Default)]
pub struct Access {
    users: Vec<User>,
    /// Replaces the drill's own user if production has one of that name. `--user app` could otherwise mean either.
    pub substitute: Option<ExtraUser>,
    /// Whether production refuses all other users.
    pub is_complete: bool,
    /// The user of clients without a login.
    pub anonymous: Option<String>,
    /// Whether production admits any client without a login, because its streams have no users.
    pub needs_no_login: bool,
    pub tls: Option<TlsRules>,
    /// The account of the streams in the drill.
    account: String,
    /// The name or the public key of the system account.
    system_account: Option<String>,
}

/// A user of production.
#[derive(Debug, Clone)]
pub struct User {
    /// Its name or its nkey. A credentials file gives its own name, without the extension.
    pub name: String,
    /// The public key of a credentials file.
    key: Option<String>,
    /// Whether its permissions are unknown, because they belong to its signing key.
    pub is_scoped: bool,
    pub account: Account,
    /// Why production refuses its scripts.
    pub bar: Option<Bar>,
    /// The user on the servers of the drill.
    stand_in: ExtraUser,
}

impl User {
    /// Whether its permissions allow the main requests of a replacement.
    pub fn may_restore(&self) -> bool {
        let requests = [
            "API.STREAM.RESTORE.S",
            "API.STREAM.DELETE.S",
            "API.STREAM.SNAPSHOT.S",
            "SNAPSHOT.RESTORE.S.1",
        ];
        let allows_all = |permissions| {
            requests
                .iter()
                .all(|request| config::may_publish(permissions, &format!("$JS.{request}")))
        };
        self.account == Account::Streams
            && self.bar.is_none()
            && self.stand_in.permissions.as_ref().is_none_or(allows_all)
    }

    pub fn login(&self) -> &Credentials {
        &self.stand_in.login
    }
}

impl Access {
    /// Reads a server configuration, if there is one. `account` is the account of the streams.
    pub fn read(config: Option<&Path>, account: &str) -> Result<Self, ConfigError> {
        let configured = config
            .map(|path| ConfiguredAccess::read(path, account))
            .transpose()?
            .unwrap_or_default();
        let mut access = Self {
            users: Vec::new(),
            substitute: None,
            is_complete: configured.is_complete,
            anonymous: configured.anonymous,
            needs_no_login: configured.needs_no_login,
            tls: configured.tls,
            account: account.to_owned(),
            system_account: configured.system_account,
        };
        for user in configured.users {
            access.add(user, None);
        }
        Ok(access)
    }

    /// Adds the user of a credentials file, unless it is known. Returns its name.
    pub fn add_credentials(&mut self, path: &Path) -> Result<String, String> {
        let claims = read_jwt(path)?;
        if let Some(known) = self.find(&claims.key) {
            return Ok(known.name.clone());
        }

        let name = path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if self.find(&name).is_some() {
            return Err(format!(
                "{}: another user is called {name} too; rename the file",
                path.display()
            ));
        }
        let account = if self.is_of_system(&claims) {
            Account::System
        } else {
            Account::Streams
        };
        let user = ConfiguredUser {
            name: name.clone(),
            account,
            permissions: permissions_of(&claims),
            bar: bar_of(&claims),
        };
        self.add(user, Some(&claims));
        Ok(name)
    }

    /// Without a configuration, only the name that `nsc` gives shows a user of the system account.
    pub fn is_of_system(&self, claims: &Jwt) -> bool {
        self.system_account
            .as_ref()
            .map_or(claims.name == "sys", |key| *key == claims.account)
    }

    fn add(&mut self, user: ConfiguredUser, jwt: Option<&Jwt>) {
        if user.name == self.account.to_lowercase() {
            self.substitute = Some(ExtraUser::new(&self.account, "lifeboat.0"));
        }
        // The number keeps a user called `app` apart from the drill's own, and the name has to fit into a URL.
        let readable: String = user
            .name
            .chars()
            .filter(char::is_ascii_alphanumeric)
            .take(32)
            .collect();
        let mut stand_in = ExtraUser::new(
            &self.account,
            &format!("{readable}.{}", self.users.len() + 1),
        );
        stand_in.is_system = user.account == Account::System;
        stand_in.permissions = user.permissions;
        self.users.push(User {
            name: user.name,
            key: jwt.map(|jwt| jwt.key.clone()),
            is_scoped: jwt.is_some_and(|jwt| jwt.is_scoped),
            account: user.account,
            bar: user.bar,
            stand_in,
        });
    }

    /// Finds a user by its name or its public key.
    pub fn find(&self, name: &str) -> Option<&User> {
        self.users
            .iter()
            .find(|user| user.name == name || user.key.as_deref() == Some(name))
    }

    /// The users that the servers of a drill have.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users
            .iter()
            .filter(|user| !matches!(user.account, Account::Other(_)))
    }

    pub fn stand_ins(&self) -> impl Iterator<Item = &ExtraUser> {
        self.users()
            .map(|user| &user.stand_in)
            .chain(&self.substitute)
    }

    pub fn logins(&self) -> impl Iterator<Item = &Credentials> {
        self.stand_ins().map(|user| &user.login)
    }

    /// Finds a user that production refuses, also by the name of its stand-in.
    pub fn find_barred(&self, name: &str) -> Option<(&User, Bar)> {
        let standing_in = || self.users().find(|user| user.login().user == name);
        let user = self.find(name).or_else(standing_in)?;
        Some((user, user.bar?))
    }

    /// Whether a user of this account has permissions, which the drill's own user of that account would not meet.
    pub fn has_permissions(&self, account: &Account) -> bool {
        self.users()
            .any(|user| user.account == *account && user.stand_in.permissions.is_some())
    }

    /// Returns the user that a triage should take, if the system account has users with permissions.
    pub fn system_user_for_triage(&self) -> Option<&User> {
        self.users()
            .filter(|user| user.account == Account::System && user.bar.is_none())
            .min_by_key(|user| user.stand_in.permissions.is_some())
            .filter(|_| self.has_permissions(&Account::System))
    }

    pub fn names(&self) -> Vec<&str> {
        self.users().map(|user| user.name.as_str()).collect()
    }

    /// Returns the login of a user that a scenario names.
    pub fn login_of(&self, name: &str) -> Result<&Credentials, String> {
        let names = self.names();
        match self.find(name) {
            Some(User {
                account: Account::Other(account),
                ..
            }) => Err(format!(
                "user `{name}` belongs to account {account}; choose another user, or set `account` in [cluster]"
            )),
            Some(user) => Ok(user.login()),
            None if names.is_empty() => Err(format!(
                "unknown user `{name}`; add its file to `config` or `credentials` in [cluster]"
            )),
            None => Err(format!(
                "unknown user `{name}`; the users are {}{}",
                names.join(", "),
                did_you_mean(name, &names)
            )),
        }
    }
}
