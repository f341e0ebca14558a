//! Turns the options of the commands for a system into its logins.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::{Failure, connect};
use crate::cli::{Connect, SystemConnect, SystemNames};
use crate::exit::Exit;
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_client::internal::{ConnectSettings, option_words};
use lifeboat_engine::internal::system::{Logins, SystemConnection};
use lifeboat_model::internal::{NameFilter, SystemFilter};

impl From<&SystemNames> for SystemFilter {
    fn from(names: &SystemNames) -> Self {
        let mut filter = Self::from(NameFilter {
            include: names.include.clone(),
            exclude: names.exclude.clone(),
        });
        filter.excluded_accounts.clone_from(&names.exclude_account);
        filter
    }
}

impl SystemConnect {
    fn settings_of(&self, context: Option<&String>) -> Result<ConnectSettings, Failure> {
        // An unset variable in a script must not lead to the selected context, or to the default server.
        if context
            .into_iter()
            .chain(&self.server)
            .any(String::is_empty)
        {
            return Err(Failure::new(
                Exit::Usage,
                "a context or a server is empty; check the variables of your script",
            ));
        }
        connect::settings(&Connect {
            server: self.server.clone(),
            context: context.cloned(),
            no_context: context.is_none(),
            tlsca: self.tlsca.clone(),
            timeout: self.timeout,
            ..Connect::default()
        })
    }

    pub(super) fn system_settings(&self) -> Result<ConnectSettings, Failure> {
        let settings = connect::with_system_login(
            self.settings_of(self.system.sys_context.as_ref())?,
            &self.system,
        )?;
        settings.ok_or_else(|| Failure::new(Exit::Usage, "--sys-user is empty"))
    }

    /// Reads the logins of the accounts, and connects to the system account.
    pub(super) async fn open(&self) -> Result<(SystemConnection, Logins), Failure> {
        let settings = self.system_settings()?;
        let logins = self.read_logins(&settings).await?;
        let system = SystemConnection::open(&settings, self.system.sys_context.as_deref()).await?;
        Ok((system, logins))
    }

    /// Credentials connect with the `settings` of the system account.
    pub(super) async fn read_logins(&self, settings: &ConnectSettings) -> Result<Logins, Failure> {
        // Each account needs a connection and a lock, and the usual limit is 1,024.
        let limit = getrlimit(Resource::Nofile);
        let _raised = setrlimit(
            Resource::Nofile,
            Rlimit {
                current: limit.maximum,
                ..limit
            },
        );
        let mut logins = Logins::default();
        for name in &self.context {
            logins
                .add(
                    LoginSource::Context(name.clone()),
                    self.settings_of(Some(name))?,
                )
                .await?;
        }
        for directory in &self.creds_dir {
            logins
                .add(LoginSource::CredsDir(directory.clone()), settings.clone())
                .await?;
        }
        // The address has the login of an account only if an option has replaced it for the system account.
        let is_replaced = self.system.sys_user.is_some() || self.system.sys_creds.is_some();
        if is_replaced && self.server.iter().any(|server| server.contains('@')) {
            logins.add_address(self.settings_of(None)?);
        }
        Ok(logins)
    }

    /// Returns the options that lead to the system account, without secrets.
    pub(super) fn words(&self) -> Vec<String> {
        let servers = ConnectSettings {
            servers: self.server.clone(),
            ..ConnectSettings::default()
        }
        .redacted_servers();
        let [creds, ca] = [&self.system.sys_creds, &self.tlsca].map(|path| {
            Some(
                std::path::absolute(path.as_ref()?)
                    .ok()?
                    .display()
                    .to_string(),
            )
        });
        let options = [
            ("--sys-context", self.system.sys_context.clone()),
            ("--sys-user", self.system.sys_user.clone()),
            ("--sys-creds", creds),
            (
                "--server",
                Some(servers.replace(", ", ",")).filter(|text| !text.is_empty()),
            ),
            ("--tlsca", ca),
        ];
        options
            .into_iter()
            .filter_map(|(name, value)| Some(option_words(name, &value?)))
            .flatten()
            .collect()
    }
}
