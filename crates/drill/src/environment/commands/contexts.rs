//! Writes contexts for the `nats` CLI, separate from those of the user.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use lifeboat_files::{PRIVATE_MODE, write_atomically};
use lifeboat_harness::Credentials;
use serde_json::{Value, json};

use lifeboat_spec::internal::access::Certificates;

/// A context of the `nats` CLI.
pub struct CliContext<'a> {
    pub name: String,
    pub description: String,
    pub urls: &'a [String],
    pub user: &'a str,
    pub password: &'a str,
}

/// Writes contexts, and selects the first one. `config_home` is a private directory, the value of `XDG_CONFIG_HOME`.
pub fn write_contexts(config_home: &Path, contexts: &[CliContext<'_>]) -> io::Result<()> {
    for context in contexts {
        let fields = json!({
            "description": context.description,
            "url": context.urls.join(","),
            "user": context.user,
            "password": context.password,
        });
        write_context(config_home, &context.name, &fields)?;
    }
    select_context(
        config_home,
        contexts.first().map_or("", |context| &context.name),
    )
}

/// The files with the certificates of a command.
pub(super) struct TlsFiles {
    pub(super) authority: PathBuf,
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) is_first: bool,
}

impl TlsFiles {
    pub(super) fn into_variables(self) -> [(&'static str, OsString); 3] {
        [
            ("NATS_CA", self.authority.into()),
            ("NATS_CERT", self.certificate.into()),
            ("NATS_KEY", self.key.into()),
        ]
    }

    pub(super) fn write(home: &Path, certificates: &Certificates) -> io::Result<Self> {
        let write = |name: &str, text: &str| {
            let path = home.join("tls").join(name);
            write_private(&path, text).map(|()| path)
        };
        Ok(Self {
            authority: write("ca.pem", &certificates.authority)?,
            certificate: write("client.pem", &certificates.client)?,
            key: write("client.key", &certificates.client_key)?,
            is_first: certificates.rules.is_first,
        })
    }
}

/// The context of a user of a drill.
#[derive(Clone, Copy)]
pub(super) struct DrillLogin<'a> {
    pub(super) urls: &'a [String],
    pub(super) login: &'a Credentials,
    pub(super) tls: Option<&'a TlsFiles>,
    pub(super) inbox_prefix: Option<&'a str>,
}

impl DrillLogin<'_> {
    /// Writes the context, and its credentials file if it has one.
    pub(super) fn write(&self, home: &Path, name: &str) -> io::Result<()> {
        let login = self.login;
        let mut fields = self.address();
        fields["description"] = json!(format!("Lifeboat drill, account {}", login.account));
        if let Some(creds) = &login.creds {
            let path = creds_path(home, login);
            write_private(&path, creds)?;
            fields["creds"] = json!(path.to_string_lossy());
        } else {
            fields["user"] = json!(login.user);
            fields["password"] = json!(login.password);
        }
        if let Some(tls) = self.tls {
            for (field, path) in [
                ("ca", &tls.authority),
                ("cert", &tls.certificate),
                ("key", &tls.key),
            ] {
                fields[field] = json!(path.to_string_lossy());
            }
        }
        if let Some(prefix) = self.inbox_prefix {
            fields["inbox_prefix"] = json!(prefix);
        }
        write_context(home, name, &fields)
    }

    /// Writes the context that the wrappers give to a command with a login of its own. `nats context add` copies the current
    /// context, and takes only a name for it.
    pub(super) fn write_address(&self, home: &Path) -> io::Result<()> {
        write_context(home, "lifeboat-address", &self.address())
    }

    fn address(&self) -> Value {
        let mut fields = json!({ "url": self.urls.join(",") });
        if self.tls.is_some_and(|tls| tls.is_first) {
            fields["tls_first"] = json!(true);
        }
        fields
    }
}

pub(super) fn creds_path(home: &Path, login: &Credentials) -> PathBuf {
    home.join(format!("creds/{}.creds", login.account))
}

/// Returns the password, or the JWT and the seed.
pub(super) fn secrets_of(login: &Credentials) -> impl Iterator<Item = String> {
    let lines = login.creds.as_ref().unwrap_or(&login.password).lines();
    lines
        .filter(|line| !line.is_empty() && !line.starts_with("---"))
        .map(str::to_owned)
}

pub(super) fn select_context(home: &Path, name: &str) -> io::Result<()> {
    write_private(&home.join("nats/context.txt"), name)
}

fn write_context(home: &Path, name: &str, fields: &Value) -> io::Result<()> {
    let path = home.join(format!("nats/context/{name}.json"));
    write_private(&path, &format!("{fields:#}\n"))
}

/// Replaces a file atomically. The CLI takes its default address in place of a context that is half written.
fn write_private(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    write_atomically(path, text.as_bytes(), PRIVATE_MODE)
}
