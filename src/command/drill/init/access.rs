//! Finds out how the user's scripts connect: their contexts, users and TLS. Only files are read.

use std::path::Path;

use lifeboat_client::internal::{
    ConnectSettings, KeyFile, Login, context_names, read_context, selected_context,
};
use lifeboat_spec::internal::access::{Access, Account, User, account_of_login, read_jwt};
use toml::{Table, Value};

use crate::cli::DrillInit;
use crate::command::output::report_notes;
use crate::command::paths::relative;
use crate::command::{Failure, connect};
use crate::exit::Exit;
use lifeboat_lab::internal::scenario::{ScriptLogin, StarterAccess};

/// The account from which the definitions were read.
pub(super) struct LiveAccount {
    pub(super) settings: ConnectSettings,
    /// Not set if its user may not ask for it.
    pub(super) name: Option<String>,
}

pub(super) async fn discover_access(
    options: &DrillInit,
    live: Option<&LiveAccount>,
) -> Result<StarterAccess, Failure> {
    let config = options.server_config.as_deref();
    let account = match config.zip(live) {
        Some((config, live)) => account_of_login(
            config,
            live.name.as_deref(),
            live.settings.user_name().await.as_deref(),
        ),
        None => None,
    };
    let users = Access::read(config, account.as_deref().unwrap_or("APP"))
        .map_err(|error| Failure::new(Exit::Usage, error))?;
    let mut discovery = Discovery {
        directory: &options.directory,
        found: StarterAccess {
            account,
            has_tls: users.tls.is_some(),
            backup_login: options
                .backup_user
                .clone()
                .map(ScriptLogin::Environment)
                .unwrap_or_default(),
            restore_login: options
                .restore_user
                .clone()
                .map(ScriptLogin::Environment)
                .unwrap_or_default(),
            ..StarterAccess::default()
        },
        users,
    };
    if let Some(live) = live {
        discovery.add_tls(&live.settings);
        discovery
            .add_contexts(&live.settings, connect::context_name(&options.connect))
            .await;
        discovery.follow_selected_context();
    }

    discovery.add_system_context();

    for user in options.backup_user.iter().chain(&options.restore_user) {
        discovery
            .users
            .login_of(user)
            .map_err(|reason| Failure::new(Exit::Usage, reason))?;
    }
    if config.is_none() && discovery.found.credentials.is_empty() {
        report_notes(&[String::from(
            "the drills have none of your limits and permissions; pass --server-config to apply them",
        )]);
    }
    Ok(discovery.found)
}

struct Discovery<'a> {
    directory: &'a Path,
    users: Access,
    found: StarterAccess,
}

impl Discovery<'_> {
    fn add_tls(&mut self, live: &ConnectSettings) {
        let is_tls_url = |url: &String| url.starts_with("tls://");
        self.found.has_tls |= live.tls.ca.is_some() || live.servers.iter().any(is_tls_url);

        let selected = selected_context().and_then(|name| read_context(&name).ok());
        let has_ambient_ca = std::env::var_os("NATS_CA").is_some()
            || selected.is_some_and(|context| context.tls.ca.is_some());
        self.found.needs_tls_options = live.tls.ca.is_some() && !has_ambient_ca;
    }

    /// Adds the contexts that lead to the same servers. `used` is the context of this command.
    async fn add_contexts(&mut self, live: &ConnectSettings, used: Option<String>) {
        // Scripts can pass the same credentials file as this command.
        self.user_of(live, live).await;

        let (endpoints, mut unknown) = (live.endpoints(), Vec::new());
        for name in context_names()
            .into_iter()
            .filter(|name| !name.contains(".."))
        {
            let is_used = used.as_ref() == Some(&name);
            let is_of_production = |context: &ConnectSettings| {
                is_used
                    || context
                        .endpoints()
                        .iter()
                        .any(|endpoint| endpoints.contains(endpoint))
            };
            let Some(context) = read_context(&name).ok().filter(is_of_production) else {
                continue;
            };
            let entry = match self.user_of(&context, live).await {
                Some(user) => {
                    let fields =
                        [("user", Some(user)), ("inbox_prefix", context.inbox_prefix)].into_iter();
                    Value::from(Table::from_iter(
                        fields.filter_map(|(key, text)| Some((key.to_owned(), text?.into()))),
                    ))
                }
                None if is_used => Value::from("streams"),
                None => {
                    unknown.push(name);
                    continue;
                }
            };
            self.found.contexts.insert(name, entry);
        }
        if !unknown.is_empty() {
            report_notes(&[format!(
                "the users of these contexts are unknown, or of other accounts: {}; if a script needs one, add it to `contexts`",
                unknown.join(", ")
            )]);
        }
    }

    /// The context `lifeboat-system` has the drill's own user, so the permissions of production would stay unchecked.
    fn add_system_context(&mut self) {
        if let Some(user) = self.users.system_user_for_triage() {
            let entry = Table::from_iter([(String::from("user"), user.name.as_str().into())]);
            let name = String::from("lifeboat-system");
            self.found.contexts.insert(name, entry.into());
        }
    }

    /// A script that forgets `--context` gets the selected context, as in production. The starter scripts then need a context
    /// that may restore.
    fn follow_selected_context(&mut self) {
        let contexts = &self.found.contexts;
        let user_of = |context: &str| {
            self.users
                .find(contexts.get(context)?.get("user")?.as_str()?)
        };
        let selected = selected_context()
            .and_then(|name| user_of(&name))
            .filter(|user| user.account == Account::Streams);
        let capable = contexts
            .keys()
            .find(|name| user_of(name).is_some_and(User::may_restore));
        let (Some(selected), Some(capable), None) =
            (selected, capable, std::env::var_os("NATS_USER"))
        else {
            return;
        };

        self.found.starter_context = Some(capable.clone());
        for login in [&mut self.found.backup_login, &mut self.found.restore_login] {
            if *login == ScriptLogin::DrillUser {
                *login = ScriptLogin::SelectedContext(selected.name.clone());
            }
        }
    }

    /// Returns the user of a login if the drills can have it, and adds its credentials file to them.
    async fn user_of(
        &mut self,
        settings: &ConnectSettings,
        live: &ConnectSettings,
    ) -> Option<String> {
        let Some(path) = credentials_file(settings) else {
            let user = self.users.find(&settings.user_name().await?)?;
            return (!matches!(user.account, Account::Other(_))).then(|| user.name.clone());
        };
        let jwt = read_jwt(path).ok()?;
        if jwt.account != read_jwt(credentials_file(live)?).ok()?.account
            && !self.users.is_of_system(&jwt)
        {
            return None;
        }
        let file = relative(path, self.directory).ok()?;
        let name = self
            .users
            .add_credentials(&self.directory.join(&file))
            .ok()?;
        if !self.found.credentials.contains(&file) {
            self.found.credentials.push(file);
        }
        Some(name)
    }
}

fn credentials_file(settings: &ConnectSettings) -> Option<&Path> {
    let Login::Credentials(KeyFile::Path(path)) = &settings.login else {
        return None;
    };
    Some(path)
}
