//! Keeps the variables of the user's shell from leading a printed command to another server or account.
//!
//! A triage ignores `NATS_USER`. But `nats` and `lifeboat restore stream` prefer that variable to their `--context`.

use std::env;
use std::path::{Path, PathBuf};

use lifeboat_client::internal::{ConnectSettings, KeyFile, Login, read_context};

const CONNECTION_VARIABLES: [&str; 11] = [
    "NATS_URL",
    "NATS_USER",
    "NATS_PASSWORD",
    "NATS_TOKEN",
    "NATS_CREDS",
    "NATS_NKEY",
    "NATS_JWT",
    "NATS_SEED",
    "NATS_CA",
    "NATS_CERT",
    "NATS_KEY",
];

/// Returns the variables that a command with these connection options must not see.
pub(super) fn conflicting_variables(options: &[String]) -> Vec<String> {
    let context = context_name(options).and_then(|name| read_context(name).ok());
    let context = context.unwrap_or_default();
    let conflicts = CONNECTION_VARIABLES.into_iter().filter(|name| {
        let value = env::var(name).unwrap_or_default();
        let is_needed = (*name == "NATS_PASSWORD" && has_user(options))
            || has_value(&context, name, value.trim());
        !value.is_empty() && !is_needed
    });
    conflicts.map(str::to_owned).collect()
}

/// Whether connection options name a user, whose password then has to be in `NATS_PASSWORD`.
pub(super) fn has_user(options: &[String]) -> bool {
    options.iter().any(|word| word.starts_with("--user"))
}

fn context_name(options: &[String]) -> Option<&str> {
    match options {
        [option, name, ..] if option == "--context" => Some(name),
        _ => options.first()?.strip_prefix("--context="),
    }
}

/// Whether a context has the value of a variable. The context can need that variable, as with `env://NATS_PASSWORD`.
fn has_value(context: &ConnectSettings, variable: &str, value: &str) -> bool {
    let is_value = |path: &PathBuf| path == Path::new(value);
    let client = context.tls.client.as_ref();
    match (variable, &context.login) {
        (
            "NATS_PASSWORD",
            Login::Password {
                password: secret, ..
            },
        )
        | ("NATS_TOKEN", Login::Token(secret))
        | ("NATS_JWT", Login::BearerJwt(secret)) => secret.trim() == value,
        ("NATS_TOKEN", _) => context.clone().take_additional_token().as_deref() == Some(value),
        ("NATS_NKEY" | "NATS_SEED", Login::Nkey(key))
        | ("NATS_CREDS" | "NATS_JWT" | "NATS_SEED", Login::Credentials(key)) => match key {
            KeyFile::Path(path) => is_value(path),
            KeyFile::Text(text) => text.contains(value),
        },
        ("NATS_CA", _) => context.tls.ca.as_ref().is_some_and(is_value),
        ("NATS_CERT", _) => client.is_some_and(|(certificate, _)| is_value(certificate)),
        ("NATS_KEY", _) => client.is_some_and(|(_, key)| is_value(key)),
        _ => false,
    }
}
