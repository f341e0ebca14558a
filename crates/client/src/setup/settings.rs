//! The settings of a connection: addresses, login, TLS, and the prefixes of subjects.

use std::fmt;
use std::time::Duration;

use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};

use super::login::{Login, with_token, without_login, without_token};
use super::tls::{Tls, remedy, without_function_names};
use crate::error::{RequestError, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// The client disconnects from a server that misses two pings, for example because its process is paused.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of a connection.
#[derive(Clone, Default)]
pub struct ConnectSettings {
    /// Addresses of servers, such as `nats://127.0.0.1:4222`.
    pub servers: Vec<String>,
    /// Whether to try the addresses in order rather than at random.
    pub keep_server_order: bool,
    /// How the client authenticates.
    pub login: Login,
    /// TLS settings. Addresses with `tls://` enable TLS as well.
    pub tls: Tls,
    /// The JetStream domain, if it differs from that of the connected server.
    pub domain: Option<String>,
    /// The subject prefix of the JetStream API, if the account imports it under another name.
    pub api_prefix: Option<String>,
    /// The prefix of inbox subjects, if the permissions require one.
    pub inbox_prefix: Option<String>,
    /// The timeout of a request.
    pub timeout: Option<Duration>,
}

impl fmt::Debug for ConnectSettings {
    /// Omits secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let login = self.effective_login();
        write!(f, "{} as {login:?}", self.redacted_servers())
    }
}

impl ConnectSettings {
    /// Returns the addresses without the credentials that they may contain.
    pub fn redacted_servers(&self) -> String {
        let servers = self.servers.iter().map(|server| without_login(server));
        servers.collect::<Vec<_>>().join(", ")
    }

    /// Returns the login, which may be part of the addresses.
    pub(crate) fn effective_login(&self) -> Login {
        let addresses = self.parse_addresses().unwrap_or_default();
        match matches!(self.login, Login::None) {
            true => Login::in_addresses(&addresses).unwrap_or_default(),
            false => self.login.clone(),
        }
    }

    /// Returns the name or the nkey by which a server configuration knows the user.
    pub async fn user_name(&self) -> Option<String> {
        let fields = self.effective_login().fields("").await.ok()?;
        fields["user"]
            .as_str()
            .or(fields["nkey"].as_str())
            .map(str::to_owned)
    }

    /// Returns the host and the port of each server.
    pub fn endpoints(&self) -> Vec<(String, u16)> {
        let addresses = self.parse_addresses().unwrap_or_default();
        addresses
            .iter()
            .map(|address| (address.host().to_owned(), address.port()))
            .collect()
    }

    /// Adds a token. It is sent together with an nkey, credentials or a JWT, which auth callout services can require,
    /// and replaces any other login.
    ///
    /// Set the servers first: a token next to another login is stored in their addresses, as in `nats://token@host`.
    pub fn add_token(&mut self, token: &str) {
        if !self.login.has_key() {
            self.login = Login::Token(token.to_owned());
            return;
        }
        for server in &mut self.servers {
            *server = with_token(server, token);
        }
    }

    /// Removes the token that is sent together with an nkey, credentials or a JWT, and returns it.
    pub fn take_additional_token(&mut self) -> Option<String> {
        let token = self.additional_token()?;
        for server in &mut self.servers {
            *server = without_token(server);
        }
        Some(token)
    }

    pub(crate) fn additional_token(&self) -> Option<String> {
        match Login::in_addresses(&self.parse_addresses().ok()?) {
            Ok(Login::Token(token)) if self.login.has_key() => Some(token),
            Ok(_) | Err(_) => None,
        }
    }

    pub(crate) fn prefix(&self) -> String {
        match (&self.api_prefix, &self.domain) {
            (Some(prefix), _) => prefix.trim_end_matches('.').to_owned(),
            (None, Some(domain)) => format!("$JS.{domain}.API"),
            (None, None) => String::from("$JS.API"),
        }
    }

    pub(crate) fn inbox_prefix(&self) -> &str {
        let prefix = self.inbox_prefix.as_deref().unwrap_or("_INBOX");
        prefix.trim_end_matches('.')
    }

    /// Describes why connecting failed, with a hint if the TLS settings may be the cause.
    pub(crate) fn explain(&self, error: &ConnectError) -> String {
        if let Some(remedy) = remedy(&error.to_string()) {
            return format!("{error}; {remedy}");
        }
        if error.kind() == ConnectErrorKind::AuthorizationViolation
            && matches!(self.login, Login::Token(_))
        {
            return format!(
                "{error}; a token was sent, so a user needs --password or NATS_PASSWORD"
            );
        }
        let is_handshake = matches!(error.kind(), ConnectErrorKind::Tls | ConnectErrorKind::Io);
        let hint = match self.tls.handshake_first && is_handshake {
            true => "; the server may not expect the TLS handshake first",
            false => "",
        };
        format!("{}{hint}", without_function_names(&error.to_string()))
    }

    pub fn addresses(&self) -> Result<Vec<ServerAddr>> {
        let without_login = |address: ServerAddr| {
            let mut url = address.into_inner();
            // This only fails for addresses without a host, which have no credentials.
            let _removed = url.set_username("").and(url.set_password(None));
            ServerAddr::from_url(url)
        };
        let addresses = self.parse_addresses()?.into_iter().map(without_login);
        addresses
            .collect::<Result<_, _>>()
            .map_err(|error| self.unreachable(error.to_string()))
    }

    fn parse_addresses(&self) -> Result<Vec<ServerAddr>> {
        let parse = |server: &String| {
            // The nats CLI accepts this scheme as well.
            let server = server.trim().replacen("tcp://", "nats://", 1);
            server.parse::<ServerAddr>().map_err(|error| {
                let hint = match server.contains('@') {
                    true => "; percent-encode special characters in the password",
                    false => "",
                };
                self.unreachable(format!("{}: {error}{hint}", without_login(&server)))
            })
        };
        self.servers.iter().map(parse).collect()
    }

    pub(crate) async fn options(&self) -> Result<ConnectOptions> {
        self.options_for(&[]).await
    }

    /// Returns the options for a pool that has announced addresses beside the configured ones.
    pub(crate) async fn options_for(&self, pool: &[ServerAddr]) -> Result<ConnectOptions> {
        let addresses = self.parse_addresses()?;
        let mut options = ConnectOptions::new()
            .name("lifeboat")
            .ping_interval(PING_INTERVAL)
            .connection_timeout(self.timeout.unwrap_or(CONNECT_TIMEOUT).max(CONNECT_TIMEOUT))
            .reconnect_delay_callback(|attempts| match attempts {
                0 | 1 => Duration::ZERO,
                _ => RECONNECT_DELAY,
            });
        if self.keep_server_order {
            options = options.retain_servers_order();
        }
        if addresses.iter().any(ServerAddr::is_websocket) {
            // Servers only announce the addresses of their client port, not of their WebSocket port.
            options = options.ignore_discovered_servers();
        }
        if self.inbox_prefix.is_some() {
            options = options.custom_inbox_prefix(self.inbox_prefix());
        }
        let options = async {
            let mut options = self.tls.apply(options, &addresses, pool)?;
            if matches!(self.login, Login::None) {
                return Login::in_addresses(&addresses)?.apply(options).await;
            }
            if let Some(token) = self.additional_token() {
                options = options.token(token);
            }
            self.login.apply(options).await
        };
        let options = options.await;
        options.map_err(RequestError::InvalidSettings)
    }

    pub(crate) fn unreachable(&self, reason: String) -> RequestError {
        RequestError::Unreachable {
            servers: self.redacted_servers(),
            reason,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omits_secrets() {
        let settings = ConnectSettings {
            servers: vec![
                String::from("nats://me:s3cret@host:4222"),
                String::from("host"),
            ],
            login: Login::Password {
                user: String::from("me"),
                password: String::from("s3cret"),
            },
            ..ConnectSettings::default()
        };
        assert_eq!(settings.redacted_servers(), "nats://host:4222, host");
        assert!(!format!("{:?}", settings.login).contains("s3cret"));
    }

    #[test]
    fn a_token_next_to_a_key_is_kept_and_stays_secret() {
        let servers = ["host", "wss://[::1]:443/nats"].map(String::from);
        let mut settings = ConnectSettings {
            servers: servers.to_vec(),
            login: Login::BearerJwt(String::from("ey")),
            ..ConnectSettings::default()
        };
        let token = "s3cret:@/%,ö";
        settings.add_token(token);
        assert!(!format!("{settings:?}").contains("s3cret"));
        assert_eq!(settings.take_additional_token().as_deref(), Some(token));
        assert_eq!(settings.servers, servers);
    }

    #[test]
    fn api_prefix_depends_on_domain_and_import() {
        let mut settings = ConnectSettings::default();
        assert_eq!(settings.prefix(), "$JS.API");
        settings.domain = Some(String::from("hub"));
        assert_eq!(settings.prefix(), "$JS.hub.API");
        settings.api_prefix = Some(String::from("HUB.API."));
        assert_eq!(settings.prefix(), "HUB.API");
    }
}
