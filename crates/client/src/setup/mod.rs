//! What is needed to connect: addresses, logins, TLS, and the contexts of the `nats` CLI.

pub(crate) mod command_line;
pub(crate) mod context;
pub(crate) mod context_keys;
pub(crate) mod jwt;
pub(crate) mod login;
pub(crate) mod settings;
pub(crate) mod tls;
pub(crate) mod tls_first;
