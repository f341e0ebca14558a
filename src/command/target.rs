//! Decides whether the logins of an audit or an acceptance lead to one account, or to all of them.

use std::collections::{BTreeMap, BTreeSet};

use super::output::report_notes;
use super::{Failure, connect};
use crate::cli::{AnyLogins, SystemConnect};
use crate::exit::Exit;
use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::system::{Logins, SystemConnection};
use lifeboat_triage::internal::audit::SystemBackups;

pub(super) enum Target {
    Account {
        connection: Connection,
        /// The user of the system account, if there is one.
        system: Option<ConnectSettings>,
    },
    System(SystemTarget),
}

pub(super) struct SystemTarget {
    pub(super) system: SystemConnection,
    pub(super) logins: Logins,
}

impl AnyLogins {
    pub(super) fn has_system_login(&self) -> bool {
        let system = &self.system;
        let texts = [&system.sys_context, &system.sys_user];
        system.sys_creds.is_some() || texts.into_iter().flatten().any(|text| !text.is_empty())
    }

    /// With the system account, the target is the whole system if that is requested, or the logins are of none or of several
    /// other accounts.
    pub(super) async fn open(&self, wants_system: bool) -> Result<Target, Failure> {
        let has_several = self.typed.contexts.len() > 1 || !self.creds_dir.is_empty();
        let Some(settings) = connect::system_settings(&self.connect, &self.system)? else {
            if wants_system || has_several {
                let option = if wants_system {
                    "--all-accounts requires"
                } else {
                    "the logins of several accounts require"
                };
                return Err(Failure::new(
                    Exit::Usage,
                    format!("{option} --sys-context, --sys-user or --sys-creds"),
                ));
            }
            let connection = connect::open(&self.connect).await?;
            return Ok(Target::Account {
                connection,
                system: None,
            });
        };

        if !wants_system
            && !has_several
            && let Some(connection) = self.open_account(&settings).await?
        {
            return Ok(Target::Account {
                connection,
                system: Some(settings),
            });
        }
        Ok(Target::System(self.open_system(settings).await?))
    }

    /// `--server` is for all logins, as in a triage.
    async fn open_system(&self, mut settings: ConnectSettings) -> Result<SystemTarget, Failure> {
        let connect = SystemConnect {
            context: self.typed.contexts.clone(),
            creds_dir: self.creds_dir.clone(),
            server: self.typed.servers.clone(),
            tlsca: self.typed.tlsca.clone(),
            timeout: self.connect.timeout,
            system: self.system.clone(),
        };
        if self
            .system
            .sys_context
            .as_ref()
            .is_some_and(|name| !name.is_empty())
        {
            settings = connect.system_settings()?;
        }
        Ok(SystemTarget {
            logins: connect.read_logins(&settings).await?,
            system: SystemConnection::open(&settings, None).await?,
        })
    }

    /// Connects to the account that is audited beside the system account. Returns nothing if the options lead to none.
    async fn open_account(&self, system: &ConnectSettings) -> Result<Option<Connection>, Failure> {
        let context = connect::context_name(&self.connect);
        let own = connect::settings(&self.connect)?;
        let has_login = !matches!(own.login, Login::None)
            || own.tls.client.is_some()
            || own.servers.iter().any(|one| one.contains('@'));
        if context.is_some()
            && context == self.system.sys_context
            && format!("{own:?}") == format!("{system:?}")
        {
            return Ok(None);
        } else if has_login || context.is_some() {
            return connect::open(&self.connect).await.map(Some);
        }
        // Servers can give clients without a login an account. The default server is tried only if it belongs to the system.
        let is_default = |server: &String| {
            ["127.0.0.1", "localhost"]
                .iter()
                .any(|host| server.trim_end_matches(":4222").ends_with(host))
        };
        if own.servers == [connect::DEFAULT_SERVER] && !system.servers.iter().any(is_default) {
            return Ok(None);
        }
        Ok(connect::open(&self.connect).await.ok())
    }
}

impl SystemTarget {
    /// Logs in to the accounts that have backups. Returns the connections by id.
    pub(super) async fn log_in(
        &self,
        backups: Option<&SystemBackups>,
    ) -> BTreeMap<String, Connection> {
        let Some(backups) = backups else {
            return BTreeMap::new();
        };
        let ids = BTreeSet::from_iter(backups.accounts.keys().cloned());
        let (connections, failures) = self.logins.open_accounts(&self.system, &ids).await;
        report_notes(&failures);
        connections
    }
}
