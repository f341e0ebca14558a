//! Combines options, environment variables and `nats` contexts into connection settings.

use std::collections::BTreeSet;
use std::env;
use std::sync::Once;

use super::Failure;
use super::output::report_notes;
use crate::cli::{Connect, SystemLogin};
use crate::environment::DrillServers;
use crate::exit::Exit;
use lifeboat_client::internal::{
    ConnectSettings, Connection, KeyFile, Login, read_context, read_key_file, read_secret,
    selected_context,
};

/// The server if neither an option nor a context has one.
pub(super) const DEFAULT_SERVER: &str = "nats://127.0.0.1:4222";

pub(super) fn report_ignored_proxy() {
    if env::var_os("NATS_SOCKS_PROXY").is_some_and(|proxy| !proxy.is_empty()) {
        let note = "NATS_SOCKS_PROXY is not supported, so this connection does not use the proxy; forward a \
                    port instead, for example with `ssh -L`";
        report_notes(&[note.to_owned()]);
    }
}

pub(super) fn context_name(connect: &Connect) -> Option<String> {
    let context = non_empty(connect.context.as_ref()).or_else(selected_context);
    context.filter(|_| !connect.no_context)
}

pub(super) async fn open(connect: &Connect) -> Result<Connection, Failure> {
    report_ignored_proxy();
    let settings = settings(connect)?;
    let connection = Connection::open(&settings).await?;
    Ok(connection.with_context(context_name(connect).as_deref()))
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
    check_within_drill(&settings)?;
    with_system_login(settings, system)
}

/// Returns nothing if the options name no user of the system account.
pub(super) fn with_system_login(
    mut settings: ConnectSettings,
    system: &SystemLogin,
) -> Result<Option<ConnectSettings>, Failure> {
    if let Some(path) = &system.sys_creds {
        settings.login = Login::Credentials(KeyFile::Path(path.clone()));
        // The token belongs to the other user.
        settings.take_additional_token();
    } else if let Some(user) = non_empty(system.sys_user.as_ref()) {
        let password = non_empty(system.sys_password.as_ref());
        let password = password.ok_or_else(|| usage_error("--sys-user requires --sys-password"))?;
        settings.login = Login::Password { user, password };
    } else if non_empty(system.sys_context.as_ref()).is_none() {
        return Ok(None);
    }
    Ok(Some(settings))
}

/// Returns the settings of the context, overridden by the options.
pub(super) fn settings(connect: &Connect) -> Result<ConnectSettings, Failure> {
    let servers = connect.server.iter().filter(|server| !server.is_empty());
    let servers: Vec<String> = servers.cloned().collect();
    let mut settings = context_settings(connect, !servers.is_empty())?;
    let mut token = settings.take_additional_token();
    let has_login = |servers: &[String]| servers.iter().any(|server| server.contains('@'));
    if !servers.is_empty() {
        check_variable_agrees(connect, &settings, &servers)?;
        if has_login(&servers) {
            (settings.login, token) = (Login::None, None);
        }
        settings.servers = servers;
    } else if settings.servers.is_empty() {
        settings.servers = vec![DEFAULT_SERVER.to_owned()];
    }
    // A login in the address takes precedence. Variables such as NATS_CREDS may belong to another server.
    if !has_login(&settings.servers) {
        set_login(&mut settings, connect, token)?;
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
    check_within_drill(&settings)?;
    Ok(settings)
}

/// A shell can still have the `NATS_URL` of staging while its user names the context of production. Staging would then get
/// the login of production, and be saved or restored in its place.
fn check_variable_agrees(
    connect: &Connect,
    context: &ConnectSettings,
    servers: &[String],
) -> Result<(), Failure> {
    let Some(name) = non_empty(connect.context.as_ref()) else {
        return Ok(());
    };
    // A drill sets the variable on purpose, and `check_within_drill` restricts the servers.
    let is_in_drill = DrillServers::from_env().is_some();
    if !connect.has_inherited_servers() || context.servers.is_empty() || is_in_drill {
        return Ok(());
    }
    let variable = ConnectSettings {
        servers: servers.to_vec(),
        ..ConnectSettings::default()
    };
    if distinct_endpoints(&variable).is_subset(&distinct_endpoints(context)) {
        return Ok(());
    }
    Err(usage_error(format!(
        "NATS_URL names {}, but the context {name} names {}; unset NATS_URL, or pass --server to use the context \
         with other servers",
        variable.redacted_servers(),
        context.redacted_servers()
    )))
}

/// Returns each host and port in one spelling.
fn distinct_endpoints(settings: &ConnectSettings) -> BTreeSet<String> {
    let spell = |(host, port): (String, u16)| match host.to_lowercase().as_str() {
        "localhost" => format!("127.0.0.1:{port}"),
        host => format!("{host}:{port}"),
    };
    settings.endpoints().into_iter().map(spell).collect()
}

/// A command that a drill has started must not reach other servers, which may be production.
fn check_within_drill(settings: &ConnectSettings) -> Result<(), Failure> {
    let Some(drill) = DrillServers::from_env() else {
        return Ok(());
    };
    if settings.servers.iter().all(|url| drill.contains(url)) {
        return Ok(());
    }
    DrillServers::report_refusal();
    let text = format!(
        "{} does not lead to the drill's servers; use the drill's $NATS_URL, or `contexts` in the scenario",
        settings.redacted_servers()
    );
    Err(Failure::new(Exit::Refused, text))
}

/// Returns the settings of the context that the options name, or of the selected one.
fn context_settings(connect: &Connect, has_servers: bool) -> Result<ConnectSettings, Failure> {
    let context = non_empty(connect.context.as_ref());
    if connect.no_context {
        // The variable can be inherited, but both options together contradict each other.
        if context.is_some() && context != env::var("NATS_CONTEXT").ok() {
            return Err(usage_error("use either --context or --no-context"));
        }
        return Ok(ConnectSettings::default());
    }
    Ok(match (context, selected_context()) {
        (Some(name), _) => read_context(&name)?,
        (None, Some(name)) => selected_settings(&name, has_servers)?,
        (None, None) => ConnectSettings::default(),
    })
}

/// An invalid selected context is no obstacle if the user names the servers. But its login may be missed then.
fn selected_settings(name: &str, has_servers: bool) -> Result<ConnectSettings, Failure> {
    static NOTE: Once = Once::new();
    let reason = match read_context(name) {
        Ok(settings) => return Ok(settings),
        Err(error) => error.reason,
    };
    let remedy = "choose another with `nats context select`, or pass --context or --no-context";
    if !has_servers {
        let text = format!("the selected nats context {name} can't be used: {reason}; {remedy}");
        return Err(usage_error(text));
    }
    NOTE.call_once(|| {
        report_notes(&[format!(
            "the selected nats context {name} is ignored, with its login: {reason}"
        )])
    });
    Ok(ConnectSettings::default())
}

/// Overrides the login of the context. Like the `nats` CLI, it sends a token together with a key, wherever each
/// comes from.
fn set_login(
    settings: &mut ConnectSettings,
    connect: &Connect,
    mut context_token: Option<String>,
) -> Result<(), Failure> {
    if let Login::Token(token) = &settings.login {
        context_token = Some(token.clone());
    }
    let mut logins = key_logins(connect)?;
    let mut token = non_empty(connect.token.as_ref()).or(context_token);
    let user = non_empty(connect.user.as_ref());
    match (user, non_empty(connect.password.as_ref())) {
        (Some(user), None) => token = Some(user),
        (user, Some(password)) => {
            let user = match (user, &settings.login) {
                (Some(user), _) => user,
                (None, Login::Password { user, .. }) => user.clone(),
                (None, _) => {
                    let reason = "--password requires --user, or a context with a user";
                    return Err(usage_error(reason));
                }
            };
            logins.push(Login::Password { user, password });
            token = None;
        }
        (None, None) => {}
    }
    if logins.len() > 1 {
        return Err(usage_error(
            "too many logins; use one of --password, --nkey, --creds and --jwt",
        ));
    }
    if let Some(login) = logins.pop() {
        settings.login = login;
    }
    if let Some(token) = token {
        settings.add_token(&token);
    }
    Ok(())
}

/// Returns the logins of the options that use an nkey or a JWT.
fn key_logins(connect: &Connect) -> Result<Vec<Login>, Failure> {
    let mut logins = Vec::new();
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
    Ok(logins)
}

/// Returns the value of an option, unless it is empty. Scripts set unused variables to an empty text.
fn non_empty(value: Option<&String>) -> Option<String> {
    value.filter(|value| !value.is_empty()).cloned()
}

fn usage_error(reason: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, reason.into())
}
