//! Reads the connection contexts of the `nats` CLI, which are JSON files in its configuration directory. The
//! fields are those of `natscontext/context.go` in jsm.go.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lifeboat_files::read_settings;
use lifeboat_model::internal::decode_text;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::context_keys::check_keys;
use super::login::{KeyFile, Login};
use super::settings::ConnectSettings;
use super::tls::Tls;

/// A context that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("nats context {name}: {reason}")]
pub struct ContextError {
    /// The name of the context.
    pub name: String,
    /// The reason.
    pub reason: String,
}

/// The file of a context. Fields that are not set are empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct File {
    url: String,
    socks_proxy: String,
    token: String,
    user: String,
    password: String,
    creds: String,
    nkey: String,
    cert: String,
    key: String,
    ca: String,
    nsc: String,
    jetstream_domain: String,
    jetstream_api_prefix: String,
    inbox_prefix: String,
    user_jwt: String,
    user_seed: String,
    tls_first: bool,
    windows_cert_store: String,
}

/// Returns the name of the context that `nats context select` selected.
pub fn selected_context() -> Option<String> {
    let name = read_text(&directory()?.join("context.txt")).ok()?;
    let name = name.trim();
    (!name.is_empty()).then(|| name.to_owned())
}

/// Reads a context by its name or the path of its file. As in the `nats` CLI, the name of an existing file that
/// ends in `.json` is a path.
///
/// # Errors
/// When the context does not exist, cannot be read, or uses a feature that only the `nats` CLI supports: a
/// SOCKS proxy, a lookup with `nsc`, or secrets in a password manager.
pub fn read_context(name: &str) -> Result<ConnectSettings, ContextError> {
    let invalid = |reason: String| ContextError {
        name: name.to_owned(),
        reason,
    };
    let is_file = name.ends_with(".json") && Path::new(name).is_file();
    let is_path = is_file || name.contains('/');
    let path = if is_path {
        PathBuf::from(name)
    } else if name.contains('\\') || name.starts_with('.') {
        return Err(invalid(String::from("invalid context name")));
    } else {
        let directory = directory().ok_or_else(|| invalid(String::from("HOME is not set")))?;
        directory.join("context").join(format!("{name}.json"))
    };
    let place = if is_path {
        String::new()
    } else {
        format!("{}: ", path.display())
    };
    let text = read_text(&path).map_err(|error| {
        let available = available(path.parent().filter(|_| !is_path));
        invalid(format!("{place}{error}{available}"))
    })?;
    let file = File::parse(&text).map_err(|error| invalid(format!("{place}{error}")))?;
    file.settings().map_err(invalid)
}

fn read_text(path: &Path) -> io::Result<String> {
    decode_text(&read_settings(path)?).map_err(io::Error::other)
}

/// Returns the configuration directory of the `nats` CLI.
fn directory() -> Option<PathBuf> {
    let set = |name| env::var_os(name).filter(|value| !value.is_empty());
    let base = match set("XDG_CONFIG_HOME") {
        Some(base) => PathBuf::from(base),
        None => PathBuf::from(set("HOME")?).join(".config"),
    };
    Some(base.join("nats"))
}

/// Lists the contexts of the `nats` CLI.
pub fn context_names() -> Vec<String> {
    names_in(
        directory()
            .map(|directory| directory.join("context"))
            .as_deref(),
    )
}

fn names_in(directory: Option<&Path>) -> Vec<String> {
    let entries = directory.and_then(|path| fs::read_dir(path).ok());
    let mut names: Vec<String> = entries
        .into_iter()
        .flatten()
        .filter_map(|entry| {
            let name = entry.ok()?.file_name().into_string().ok()?;
            Some(name.strip_suffix(".json")?.to_owned())
        })
        .collect();
    names.sort_unstable();
    names
}

/// Lists the available contexts, in case the name was misspelled.
fn available(directory: Option<&Path>) -> String {
    let names = names_in(directory);
    if names.is_empty() {
        return String::new();
    }
    format!("; available contexts: {}", names.join(", "))
}

impl File {
    fn parse(text: &str) -> Result<Self, String> {
        let fields: Map<String, Value> =
            serde_json::from_str(text).map_err(|error| error.to_string())?;
        // The `nats` CLI ignores the case of keys.
        let fields: Map<String, Value> = (fields.into_iter())
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.to_lowercase(), value))
            .collect();
        check_keys(&fields).map_err(|mistake| mistake.to_string())?;
        serde_json::from_value(Value::Object(fields.clone())).map_err(|_| {
            // The error of serde contains the value, which may be a secret.
            let is_mistyped = |(name, value): &(&String, &Value)| {
                *name != "windows_ca_certs_match" && value.is_string() == (*name == "tls_first")
            };
            let field = fields.iter().find(is_mistyped).map(|(name, _)| &**name);
            format!("{} has the wrong type", field.unwrap_or("a field"))
        })
    }

    fn settings(self) -> Result<ConnectSettings, String> {
        for (field, value, alternative) in [
            ("socks_proxy", &self.socks_proxy, "connect without a proxy"),
            (
                "nsc",
                &self.nsc,
                "export the user with `nsc generate creds`",
            ),
            (
                "windows_cert_store",
                &self.windows_cert_store,
                "set cert and key",
            ),
        ] {
            if !value.is_empty() {
                return Err(format!("{field} is not supported; {alternative}"));
            }
        }
        let some = |text: String| (!text.is_empty()).then_some(text);
        let url = match &*self.url {
            "" => "nats://127.0.0.1:4222",
            url => url,
        };
        let client = match (path("cert", &self.cert)?, path("key", &self.key)?) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err(String::from("cert and key must be set together")),
        };
        let servers = url.split(',').map(str::trim);
        let token = self.token()?;
        let mut settings = ConnectSettings {
            servers: servers.map(str::to_owned).collect(),
            tls: Tls {
                required: false,
                ca: path("ca", &self.ca)?,
                client,
                handshake_first: self.tls_first,
            },
            login: self.login()?,
            domain: some(self.jetstream_domain),
            api_prefix: some(self.jetstream_api_prefix),
            inbox_prefix: some(self.inbox_prefix),
            ..ConnectSettings::default()
        };
        if let Some(token) = token {
            settings.add_token(&token);
        }
        Ok(settings)
    }

    /// Returns the token, unless a user or a login in the address takes precedence.
    fn token(&self) -> Result<Option<String>, String> {
        let is_used = !self.token.is_empty() && self.user.is_empty() && !self.url.contains('@');
        let token = is_used.then(|| read_secret("token", &self.token));
        token.transpose()
    }

    /// Returns the first login that is set, in the order of the `nats` CLI. A user in the address takes
    /// precedence over `user`.
    fn login(&self) -> Result<Login, String> {
        let has_user = self.url.contains('@');
        if !self.user.is_empty() && !has_user {
            return Ok(Login::Password {
                user: self.user.clone(),
                password: read_secret("password", &self.password)?,
            });
        }
        if let Some(file) = read_key_file("creds", &self.creds)? {
            return Ok(Login::Credentials(file));
        }
        if let Some(file) = read_key_file("nkey", &self.nkey)? {
            return Ok(Login::Nkey(file));
        }
        if !self.user_jwt.is_empty() {
            let seed = read_secret("user_seed", &self.user_seed)?;
            let seed = (!seed.is_empty()).then_some(&*seed);
            return Ok(Login::from_jwt(
                read_secret("user_jwt", &self.user_jwt)?,
                seed,
            ));
        }
        Ok(Login::None)
    }
}

/// Returns the path of a certificate or key file. Expands `~` and variables, and accepts `file://`.
fn path(field: &str, value: &str) -> Result<Option<PathBuf>, String> {
    let path = value.strip_prefix("file://").unwrap_or(value);
    if path.contains("://") || path.starts_with("data:") {
        return Err(format!("{field} must be the path of a file"));
    }
    let expanded = expand(path);
    Ok((!expanded.is_empty()).then(|| PathBuf::from(expanded)))
}

/// Locates a key file. The value is its path or, as a secret, its content. Returns `None` if it is empty.
///
/// # Errors
/// When the secret cannot be read.
pub fn read_key_file(field: &str, value: &str) -> Result<Option<KeyFile>, String> {
    let mut schemes = ["data:", "env://", "op://", "nsc://"].into_iter();
    if schemes.any(|scheme| value.starts_with(scheme)) {
        return Ok(Some(KeyFile::Text(read_secret(field, value)?)));
    }
    Ok(path(field, value)?.map(KeyFile::Path))
}

/// Reads a secret as the `nats` CLI does. The value is the secret itself or a reference: `env://NAME`,
/// `file://PATH` or `data:;base64,…`. Errors name the field, never the secret.
///
/// # Errors
/// When the secret cannot be read, or is stored where only the `nats` CLI can read it.
pub fn read_secret(field: &str, value: &str) -> Result<String, String> {
    let secret = if let Some(name) = value.strip_prefix("env://") {
        let secret = env::var(name).ok().filter(|secret| !secret.is_empty());
        secret.ok_or_else(|| format!("{field}: the environment variable {name} is not set"))?
    } else if let Some(path) = value.strip_prefix("file://") {
        let path = expand(path);
        read_text(Path::new(&path)).map_err(|error| format!("{field}: {path}: {error}"))?
    } else if let Some(data) = value.strip_prefix("data:") {
        let invalid = || format!("{field}: expected data:;base64, followed by base64");
        let (kind, data) = data.split_once(',').ok_or_else(invalid)?;
        let is_base64 = kind.split(';').any(|part| part.trim() == "base64");
        let text = STANDARD.decode(data).ok().filter(|_| is_base64);
        text.and_then(|text| String::from_utf8(text).ok())
            .ok_or_else(invalid)?
    } else if let Some(scheme) = ["op", "nsc"]
        .into_iter()
        .find(|scheme| value.starts_with(&format!("{scheme}://")))
    {
        return Err(format!(
            "{field} is stored in {scheme}://, which is not supported; use env://NAME or file://PATH"
        ));
    } else {
        return Ok(value.to_owned());
    };
    Ok(secret.trim_end_matches(['\r', '\n']).to_owned())
}

/// Expands `~` and `$VARIABLES` as the `nats` CLI does.
fn expand(path: &str) -> String {
    let home = || env::var("HOME").unwrap_or_default();
    let mut expanded = String::new();
    let mut rest = match path.strip_prefix('~') {
        Some(rest) => {
            expanded.push_str(&home());
            rest
        }
        None => path,
    };
    while let Some(at) = rest.find('$') {
        expanded.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let is_part = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let (name, after) = match rest
            .strip_prefix('{')
            .and_then(|inner| inner.split_once('}'))
        {
            Some(braced) => braced,
            None => rest.split_at(rest.find(|c| !is_part(c)).unwrap_or(rest.len())),
        };
        if name.is_empty() {
            expanded.push('$');
        } else {
            expanded.push_str(&env::var(name).unwrap_or_default());
        }
        rest = after;
    }
    expanded + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<ConnectSettings, String> {
        File::parse(text)?.settings()
    }

    #[test]
    fn converts_a_context_to_settings() {
        let settings = read(
            r#"{"description":"x","url":"tls://a:4222, tls://b:4222","token":"","user":"me","password":"pw",
                "creds":"/ignored","cert":"/c.pem","key":"/k.pem","ca":"~/ca.pem",
                "jetstream_domain":"hub","inbox_prefix":"_IN","tls_first":true,"color_scheme":""}"#,
        )
        .unwrap();
        assert_eq!(settings.servers, ["tls://a:4222", "tls://b:4222"]);
        assert!(
            matches!(&settings.login, Login::Password { user, password } if user == "me" && password == "pw")
        );
        assert_eq!(settings.domain.as_deref(), Some("hub"));
        assert_eq!(settings.inbox_prefix.as_deref(), Some("_IN"));
        assert!(settings.tls.handshake_first);
        let home = env::var("HOME").unwrap();
        assert_eq!(
            settings.tls.ca,
            Some(PathBuf::from(format!("{home}/ca.pem")))
        );
    }

    #[test]
    fn rejects_unsupported_fields_without_revealing_secrets() {
        for (text, expected) in [
            (r#"{"socks_proxy":"socks5://x"}"#, "socks_proxy"),
            (r#"{"nsc":"nsc://op/acc/user"}"#, "nsc"),
            (r#"{"creds":"op://vault/item"}"#, "op://"),
            (r#"{"cert":"/only"}"#, "must be set together"),
            (
                r#"{"token":"env://LIFEBOAT_NO_SUCH_VARIABLE"}"#,
                "LIFEBOAT_NO_SUCH_VARIABLE",
            ),
            (r#"{"creds":"data:;base64,s3cret!"}"#, "creds"),
            (r#"{"ca":"data:;base64,s3cret"}"#, "ca"),
            (r#"{"password":53}"#, "password"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
            assert!(
                !error.contains("s3cret") && !error.contains("53"),
                "{error}"
            );
        }
    }

    #[test]
    fn reads_logins_from_every_field() {
        for (text, expected) in [
            (r#"{"url":"nats://a:b@host","user":"c"}"#, "no login"),
            (r#"{"creds":"data:;base64,eA=="}"#, "credentials (embedded)"),
            (r#"{"creds":"file:///x.creds"}"#, "credentials /x.creds"),
            (r#"{"nkey":"/x.nk"}"#, "nkey /x.nk"),
            (r#"{"user_jwt":"ey"}"#, "user JWT"),
            (
                r#"{"user_jwt":"ey","user_seed":"SU"}"#,
                "credentials (embedded)",
            ),
            (r#"{"token":"data:;base64,eA=="}"#, "token"),
        ] {
            assert_eq!(
                format!("{:?}", read(text).unwrap().login),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn expands_variables_and_the_home_directory() {
        let home = env::var("HOME").unwrap();
        assert_eq!(expand("~/x"), format!("{home}/x"));
        assert_eq!(expand("$HOME/x-${HOME}$"), format!("{home}/x-{home}$"));
    }
}
