//! Combines options, environment variables and `nats` contexts into connection settings.

use super::Failure;
use crate::cli::{Connect, SystemLogin};
use crate::exit::Exit;
use lifeboat_engine::jetstream::{
    ConnectSettings, Connection, KeyFile, Login, read_context, read_key_file, read_secret,
    selected_context,
};

/// The server if neither an option nor a context has one.
const DEFAULT_SERVER: &str = "nats://127.0.0.1:4222";

pub(super) async fn open(connect: &Connect) -> Result<Connection, Failure> {
    let settings = settings(connect)?;
    let selected = || selected_context().filter(|_| !connect.no_context);
    Ok(
        match non_empty(connect.context.as_ref()).or_else(selected) {
            Some(context) => Connection::open_with_context(&settings, &context).await?,
            None => Connection::open(&settings).await?,
        },
    )
}

/// Returns the settings of a second connection, as a user of the system account. It uses its own context, or the
/// servers of the first connection.
pub(super) fn system_settings(
    connect: &Connect,
    system: &SystemLogin,
) -> Result<Option<ConnectSettings>, Failure> {
    let context = non_empty(system.sys_context.as_ref());
    let mut settings = match &context {
        Some(name) => read_context(name)?,
        None => settings(connect)?,
    };
    settings.timeout = connect.timeout.or(settings.timeout);
    if let Some(path) = &system.sys_creds {
        settings.login = Login::Credentials(KeyFile::Path(path.clone()));
    } else if let Some(user) = non_empty(system.sys_user.as_ref()) {
        let password = non_empty(system.sys_password.as_ref());
        let password = password.ok_or_else(|| usage_error("--sys-user requires --sys-password"))?;
        settings.login = Login::Password { user, password };
    } else if context.is_none() {
        return Ok(None);
    }
    Ok(Some(settings))
}

/// Returns the settings of the context, overridden by the options.
fn settings(connect: &Connect) -> Result<ConnectSettings, Failure> {
    let servers = connect.server.iter().filter(|server| !server.is_empty());
    let servers: Vec<String> = servers.cloned().collect();
    let context = non_empty(connect.context.as_ref());
    let selected = selected_context().filter(|_| !connect.no_context);
    let mut settings = match (context, selected) {
        (Some(name), _) => read_context(&name)?,
        // An invalid selected context does not matter if the user names the servers.
        (None, Some(name)) => match read_context(&name) {
            Err(_) if !servers.is_empty() => ConnectSettings::default(),
            read => read?,
        },
        (None, None) => ConnectSettings::default(),
    };
    let has_login = |servers: &[String]| servers.iter().any(|server| server.contains('@'));
    if !servers.is_empty() {
        if has_login(&servers) {
            settings.login = Login::None;
        }
        settings.servers = servers;
    } else if settings.servers.is_empty() {
        settings.servers = vec![DEFAULT_SERVER.to_owned()];
    }
    // A login in the address takes precedence. Variables such as NATS_CREDS may belong to another server.
    if !has_login(&settings.servers)
        && let Some(login) = login(connect)?
    {
        settings.login = login;
    }
    if let (Some(certificate), Some(key)) = (&connect.tlscert, &connect.tlskey) {
        settings.tls.client = Some((certificate.clone(), key.clone()));
    }
    if connect.tlsca.is_some() {
        settings.tls.ca.clone_from(&connect.tlsca);
    }
    settings.tls.handshake_first |= connect.tlsfirst;
    if connect.js_domain.is_some() || connect.js_api_prefix.is_some() {
        settings.domain.clone_from(&connect.js_domain);
        settings.api_prefix.clone_from(&connect.js_api_prefix);
    }
    if connect.inbox_prefix.is_some() {
        settings.inbox_prefix.clone_from(&connect.inbox_prefix);
    }
    settings.timeout = connect.timeout.or(settings.timeout);
    Ok(settings)
}

/// Returns the login of the options. Like the `nats` CLI, it accepts only one.
fn login(connect: &Connect) -> Result<Option<Login>, Failure> {
    let mut logins = Vec::new();
    let user = non_empty(connect.user.as_ref());
    match (user, non_empty(connect.password.as_ref())) {
        (Some(user), Some(password)) => logins.push(Login::Password { user, password }),
        (Some(token), None) => logins.push(Login::Token(token)),
        (None, Some(_)) => return Err(usage_error("--password requires --user")),
        (None, None) => logins.extend(non_empty(connect.token.as_ref()).map(Login::Token)),
    }
    let key_file = |option, value: &Option<String>| {
        let value = value.as_deref().unwrap_or_default();
        read_key_file(option, value).map_err(usage_error)
    };
    logins.extend(key_file("--nkey", &connect.nkey)?.map(Login::Nkey));
    logins.extend(key_file("--creds", &connect.creds)?.map(Login::Credentials));
    if let Some(jwt) = non_empty(connect.jwt.as_ref()) {
        let jwt = read_secret("--jwt", &jwt).map_err(usage_error)?;
        let seed = non_empty(connect.seed.as_ref());
        let seed = seed.map(|seed| read_secret("--seed", &seed).map_err(usage_error));
        logins.push(Login::from_jwt(jwt, seed.transpose()?.as_deref()));
    }
    if logins.len() > 1 {
        return Err(usage_error(
            "too many logins; use one of --user, --token, --nkey, --creds and --jwt",
        ));
    }
    Ok(logins.pop())
}

/// Returns the value of an option, unless it is empty. Scripts set unused variables to an empty text.
fn non_empty(value: Option<&String>) -> Option<String> {
    value.filter(|value| !value.is_empty()).cloned()
}

fn usage_error(reason: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, reason.into())
}
