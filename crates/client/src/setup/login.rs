//! How a client authenticates: with the configured login, or with the credentials in the server's address.

use std::fmt;
use std::path::PathBuf;

use async_nats::{ConnectOptions, ServerAddr};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use lifeboat_files::read_settings;
use lifeboat_model::internal::decode_text;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde_json::{Value, json};

use super::jwt::Jwt;

/// How a client authenticates.
#[derive(Clone, Default)]
pub enum Login {
    /// The user and password, or the token, in the server's address, if any.
    #[default]
    None,
    /// A user and a password.
    Password {
        /// The user.
        user: String,
        /// The password.
        password: String,
    },
    /// A token.
    Token(String),
    /// The seed of an nkey.
    Nkey(KeyFile),
    /// A credentials file, as `nsc` writes it.
    Credentials(KeyFile),
    /// A user JWT that needs no seed: a bearer token.
    BearerJwt(String),
}

/// A file with keys, or its content.
#[derive(Clone)]
pub enum KeyFile {
    /// The file's path.
    Path(PathBuf),
    /// The file's content.
    Text(String),
}

impl KeyFile {
    /// Returns the lines without the spaces around them, each with a newline. The client library finds no key
    /// otherwise.
    async fn read(&self) -> Result<String, String> {
        let text = match self {
            Self::Path(path) => {
                let path = path.clone();
                let reading = lifeboat_wait::spawn_blocking(move || read_settings(&path));
                let content = reading.await.unwrap_or_else(|error| Err(error.into()));
                decode_text(&content.map_err(|error| format!("{self}: {error}"))?)
            }
            Self::Text(text) => decode_text(text.as_bytes()),
        };
        let text = text.map_err(|reason| format!("{self}: {reason}"))?;
        let lines = text.split(['\r', '\n']).map(str::trim);
        let lines = lines.filter(|line| !line.is_empty());
        Ok(lines.flat_map(|line| [line, "\n"]).collect())
    }
}

impl fmt::Display for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => path.display().fmt(f),
            Self::Text(_) => f.write_str("(embedded)"),
        }
    }
}

impl fmt::Debug for Login {
    /// Omits secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("no login"),
            Self::Password { user, .. } => write!(f, "user {user}"),
            Self::Token(_) => f.write_str("token"),
            Self::Nkey(file) => write!(f, "nkey {file}"),
            Self::Credentials(file) => write!(f, "credentials {file}"),
            Self::BearerJwt(_) => f.write_str("user JWT"),
        }
    }
}

impl Login {
    /// Creates a login from a user JWT and the seed of its nkey. Bearer tokens need no seed.
    pub fn from_jwt(jwt: String, seed: Option<&str>) -> Self {
        let Some(seed) = seed else {
            return Self::BearerJwt(jwt);
        };
        Self::Credentials(KeyFile::Text(format!(
            "-----BEGIN NATS USER JWT-----\n{jwt}\n------END NATS USER JWT------\n\n\
             -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"
        )))
    }

    /// Returns the JWT of the user, if it has one that can be read.
    pub async fn user_jwt(&self) -> Option<Jwt> {
        match self {
            Self::Credentials(file) => file.read().await.ok()?.lines().find_map(Jwt::of_user),
            Self::BearerJwt(text) => Jwt::of_user(text),
            Self::None | Self::Password { .. } | Self::Token(_) | Self::Nkey(_) => None,
        }
    }

    /// Whether the login uses an nkey or a JWT, so that a token can be sent in addition.
    pub fn has_key(&self) -> bool {
        matches!(
            self,
            Self::Nkey(_) | Self::Credentials(_) | Self::BearerJwt(_)
        )
    }

    /// Reads the login in addresses such as `nats://user:password@host` and `nats://token@host`, with
    /// percent-encoded characters.
    ///
    /// # Errors
    /// When addresses contain different credentials: the client library uses one login for all servers.
    pub(crate) fn in_addresses(addresses: &[ServerAddr]) -> Result<Self, String> {
        let mut logins = addresses
            .iter()
            .filter_map(|address| Some((address.username()?, address.password())));
        let Some((user, password)) = logins.next() else {
            return Ok(Self::None);
        };
        if logins.any(|other| other != (user, password)) {
            return Err(String::from(
                "the servers' addresses contain different credentials; use one login for all of them",
            ));
        }
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        Ok(match password {
            Some(password) => Self::Password {
                user: decode(user),
                password: decode(password),
            },
            None => Self::Token(decode(user)),
        })
    }

    /// Adds the login to the options of a connection.
    ///
    /// # Errors
    /// The file that cannot be read or does not contain a key.
    pub(crate) async fn apply(&self, options: ConnectOptions) -> Result<ConnectOptions, String> {
        Ok(match self {
            Self::None => options,
            Self::Password { user, password } => {
                options.user_and_password(user.clone(), password.clone())
            }
            Self::Token(token) => options.token(token.clone()),
            Self::Nkey(file) => {
                let text = file.read().await?;
                let seed = seed_in(&text)
                    .ok_or_else(|| format!("{file}: expected the seed of an nkey (SU…)"))?;
                options.nkey(seed.to_owned())
            }
            Self::Credentials(file) => {
                let text = file.read().await?;
                options.credentials(&text).map_err(|_| {
                    format!("{file}: expected a JWT and a seed, as `nsc` writes them")
                })?
            }
            Self::BearerJwt(jwt) => {
                options.jwt(jwt.trim().to_owned(), |_| async { Ok(Vec::new()) })
            }
        })
    }

    /// Returns the login as fields of the protocol's `CONNECT`, for a server that has sent this nonce.
    pub(crate) async fn fields(&self, nonce: &str) -> Result<Value, String> {
        let file = match self {
            Self::None => return Ok(json!({})),
            Self::Password { user, password } => {
                return Ok(json!({ "user": user, "pass": password }));
            }
            Self::Token(token) => return Ok(json!({ "auth_token": token })),
            Self::BearerJwt(jwt) => return Ok(json!({ "jwt": jwt.trim() })),
            Self::Nkey(file) | Self::Credentials(file) => file,
        };
        let text = file.read().await?;
        let signed = seed_in(&text).and_then(|seed| {
            let key = nkeys::KeyPair::from_seed(seed).ok()?;
            Some((
                URL_SAFE_NO_PAD.encode(key.sign(nonce.as_bytes()).ok()?),
                key,
            ))
        });
        let (signature, key) = signed.ok_or_else(|| format!("{file}: expected a seed"))?;
        // Every JWT begins with these letters.
        let jwt = text.lines().find(|line| line.starts_with("eyJ"));
        Ok(match matches!(self, Self::Nkey(_)) {
            true => json!({ "sig": signature, "nkey": key.public_key() }),
            false => json!({ "sig": signature, "jwt": jwt }),
        })
    }
}

/// Finds the seed in a file that contains only the seed, or the delimiters of `nsc` around it.
fn seed_in(text: &str) -> Option<&str> {
    let mut lines = text.lines().map(str::trim);
    lines.find(|line| line.starts_with('S') && line.len() >= 56)
}

/// Splits an address into its scheme with `://`, and the part after its login.
fn split_address(address: &str) -> (&str, &str) {
    let (scheme, rest) = address.split_at(address.find("://").map_or(0, |at| at + "://".len()));
    (scheme, rest.rsplit_once('@').map_or(rest, |(_, host)| host))
}

/// Returns an address with a token as its login.
pub(crate) fn with_token(address: &str, token: &str) -> String {
    let (scheme, host) = split_address(address.trim());
    let token = utf8_percent_encode(token, NON_ALPHANUMERIC);
    format!("{scheme}{token}@{host}")
}

/// Reverts [`with_token`].
pub(crate) fn without_token(address: &str) -> String {
    let (scheme, host) = split_address(address);
    format!("{scheme}{host}")
}

/// Removes the credentials from an address, for messages.
pub(crate) fn without_login(address: &str) -> String {
    let (scheme, host) = split_address(address);
    match host.trim_end_matches('/').rsplit_once(':') {
        // The part of a password before a comma, because commas separate addresses.
        Some((host, port)) if !port.ends_with(']') && !port.bytes().all(|b| b.is_ascii_digit()) => {
            format!("{scheme}{host}:…")
        }
        _ => format!("{scheme}{host}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_logins_from_addresses() {
        let login = |addresses: &[&str]| {
            let addresses: Vec<_> = addresses
                .iter()
                .map(|address| address.parse().unwrap())
                .collect();
            Login::in_addresses(&addresses)
        };
        let found = login(&["nats://a:4222", "nats://ops:p%40ss%2Fword@b"]).unwrap();
        assert!(
            matches!(&found, Login::Password { user, password } if user == "ops" && password == "p@ss/word")
        );
        assert!(matches!(login(&["s3cret@b"]).unwrap(), Login::Token(token) if token == "s3cret"));
        assert!(matches!(login(&["b"]).unwrap(), Login::None));
        assert!(login(&["x@a", "y@b"]).is_err());
    }

    #[test]
    fn removes_logins_from_addresses() {
        for (address, shown) in [
            ("nats://me:s3cret@host:4222", "nats://host:4222"),
            ("s3cret@host", "host"),
            ("nats://me:s3c", "nats://me:…"),
            ("nats://me:hunter2", "nats://me:…"),
            ("nats://[::1]:4222/", "nats://[::1]:4222/"),
            ("[::1]", "[::1]"),
        ] {
            assert_eq!(without_login(address), shown);
        }
    }

    #[test]
    fn finds_seeds_with_and_without_delimiters() {
        let seed = "SUAOCSWPYSA4PLHVQFCUEMEQD4XAVKTMNGPGOVPS5PTKFMNRCU6B3EXOAA";
        assert_eq!(seed_in(&format!("{seed}\n")), Some(seed));
        let delimited =
            format!("-----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n");
        assert_eq!(seed_in(&delimited), Some(seed));
        assert_eq!(seed_in("nothing"), None);
    }
}
