//! The TLS configuration for nodes whose extra configuration requires TLS.
//!
//! Left alone, the client library asks rustls for its default crypto provider. That panics in a program whose
//! dependencies enable two providers.

use std::error::Error as _;
use std::io;

use async_nats::ConnectError;
use async_nats::rustls::{ClientConfig, Error, RootCertStore};
use lifeboat_tls::crypto_provider;

pub(super) fn client_config(roots: RootCertStore) -> io::Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

/// Reads the certificates that the system trusts.
pub(super) fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Whether the client rejected the certificate of a node.
pub(super) fn is_untrusted(error: &ConnectError) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref());
    let cause = cause.and_then(io::Error::get_ref);
    matches!(
        cause.and_then(|cause| cause.downcast_ref()),
        Some(Error::InvalidCertificate(_))
    )
}
