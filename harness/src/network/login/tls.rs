//! The certificate with which proxies end the TLS of their clients.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// The names of the loopback interface, in the order in which URLs use them.
const HOSTS: [&str; 2] = ["127.0.0.1", "localhost"];

/// The TLS of a [`ProxyLogin`](crate::ProxyLogin). It asks for no certificates of clients.
#[derive(Clone)]
pub struct ProxyTls {
    pub(super) acceptor: TlsAcceptor,
    pub(super) host: &'static str,
    pub(super) is_first: bool,
    /// How long it waits for that handshake before it greets like another server.
    pub(super) fallback: Option<Duration>,
}

impl ProxyTls {
    /// Uses a chain of certificates and its private key, both as PEM. URLs have the host `127.0.0.1`, or `localhost` if
    /// the certificate is valid only for that.
    ///
    /// # Errors
    /// If either is invalid, or they do not belong together.
    pub fn from_pem(certificates: &[u8], key: &[u8]) -> io::Result<Self> {
        // The errors of the parser can quote the key.
        let chain = CertificateDer::pem_slice_iter(certificates).collect::<Result<Vec<_>, _>>();
        let chain = chain.ok().filter(|chain| !chain.is_empty());
        let chain = chain.ok_or_else(|| io::Error::other("expected a certificate as PEM"))?;
        let key = PrivateKeyDer::from_pem_slice(key)
            .map_err(|_| io::Error::other("expected a private key as PEM, without a password"))?;
        let is_valid_for = |host: &&str| {
            let (own, name) = (
                ParsedCertificate::try_from(&chain[0]),
                ServerName::try_from(*host),
            );
            matches!((own, name), (Ok(own), Ok(name)) if verify_server_name(&own, &name).is_ok())
        };
        let host = HOSTS.into_iter().find(is_valid_for).unwrap_or(HOSTS[0]);
        let config = ServerConfig::builder_with_provider(lifeboat_tls::crypto_provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
        Ok(Self {
            acceptor: Arc::new(config.map_err(io::Error::other)?).into(),
            host,
            is_first: false,
            fallback: None,
        })
    }

    /// Requires certificates of clients, which a CA has signed. `authority` is its certificate as PEM.
    pub fn verify_clients(mut self, authority: &[u8]) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authority).flatten());
        let verifier = WebPkiClientVerifier::builder_with_provider(
            Arc::new(roots),
            lifeboat_tls::crypto_provider(),
        );
        let config = ServerConfig::builder_with_provider(lifeboat_tls::crypto_provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_client_cert_verifier(verifier.build().map_err(io::Error::other)?)
            .with_cert_resolver(Arc::clone(&self.acceptor.config().cert_resolver));
        self.acceptor = Arc::new(config).into();
        Ok(self)
    }

    /// Expects the handshake before the `INFO`, like a server with `handshake_first`.
    #[must_use]
    pub fn handshake_first(mut self) -> Self {
        self.is_first = true;
        self
    }

    /// Like [`Self::handshake_first`], and greets a client that has been silent for this time.
    #[must_use]
    pub fn handshake_first_or_after(mut self, fallback: Duration) -> Self {
        self.fallback = Some(fallback);
        self.handshake_first()
    }
}

impl fmt::Debug for ProxyTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ProxyTls");
        fields.field("host", &self.host).finish_non_exhaustive()
    }
}
