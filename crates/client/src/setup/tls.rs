//! The TLS configuration of connections, and explanations of rejected certificates.
//!
//! Left alone, the client library asks rustls for its default crypto provider. That panics in a program whose
//! dependencies enable two providers, so every connection gets a configuration with an explicit one.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use async_nats::rustls::client::WebPkiServerVerifier;
use async_nats::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use async_nats::rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use async_nats::rustls::pki_types::pem::PemObject as _;
use async_nats::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use async_nats::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use async_nats::{ConnectOptions, ServerAddr};
use lifeboat_files::read_settings;
use lifeboat_model::internal::decode_pem;
use lifeboat_tls::{crypto_provider, install_crypto_provider};
use rustls_native_certs::load_native_certs;

/// Causes and remedies by the name of an error of webpki. rustls exposes most of these errors only as text.
const REMEDIES: [(&str, &str); 3] = [
    (
        "CaUsedAsEndEntity",
        "the server uses a CA certificate (CA:TRUE) as its own; give it a certificate with \
         basicConstraints=CA:FALSE and a subjectAltName, and pass its issuer, or the certificate itself if it is \
         self-signed, with --tlsca",
    ),
    (
        "UnsupportedCertVersion",
        "the certificate has X.509 version 1; issue it again as version 3, for example by signing it with a \
         subjectAltName extension",
    ),
    (
        "UnknownIssuer",
        "no trusted CA has signed the server's certificate; pass the certificate of its CA with --tlsca",
    ),
];

/// The TLS settings of a connection.
#[derive(Debug, Clone, Default)]
pub struct Tls {
    /// Whether TLS is required.
    pub required: bool,
    /// A file with the CA certificates that servers are verified with.
    pub ca: Option<PathBuf>,
    /// Files with the client's certificate and private key.
    pub client: Option<(PathBuf, PathBuf)>,
    /// Whether to start the TLS handshake before the server sends its greeting.
    pub handshake_first: bool,
}

impl Tls {
    /// Adds the settings to the options of a connection. A connection without any needs them too, because the
    /// server can require TLS.
    ///
    /// # Errors
    /// The file that cannot be used.
    pub(crate) fn apply(
        &self,
        mut options: ConnectOptions,
        addresses: &[ServerAddr],
        pool: &[ServerAddr],
    ) -> Result<ConnectOptions, String> {
        let config = self.client_config(Aliases::new(addresses, pool))?;
        if self.handshake_first {
            options = options.tls_first();
        }
        options = match self.is_required() {
            true => options.require_tls(true),
            false => options.tls_optional(),
        };
        // A server that the cluster announces by its IP address is verified against the host name that the user gave.
        // Without one, it is verified against its address, as by the `nats` CLI.
        if addresses.iter().all(is_ip_address) {
            options = options.verify_discovered_servers_by_ip();
        }
        match &self.ca {
            // With a given configuration, the client library reads the system's certificates, and fails if one is
            // unreadable. Only its own configuration avoids that, and it needs a default provider.
            Some(ca) if !load_native_certs().errors.is_empty() => {
                install_crypto_provider();
                if let Some((certificate, key)) = self.client.clone() {
                    options = options.add_client_certificate(certificate, key);
                }
                Ok(options.add_root_certificates(ca.clone()))
            }
            Some(_) | None => Ok(options.tls_client_config(config)),
        }
    }

    pub(crate) fn is_required(&self) -> bool {
        self.required || self.handshake_first || self.ca.is_some() || self.client.is_some()
    }

    pub(crate) fn client_config(&self, aliases: Aliases) -> Result<ClientConfig, String> {
        let provider = crypto_provider();
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        let verifier = match &self.ca {
            Some(path) => OnceLock::from(build_verifier(read_roots(path)?, &provider)),
            None => OnceLock::new(),
        };
        let builder = (builder.dangerous()).with_custom_certificate_verifier(Arc::new(Verifier {
            provider,
            verifier,
            aliases,
        }));
        let Some((certificate, key)) = &self.client else {
            return Ok(builder.with_no_client_auth());
        };
        let config = builder.with_client_auth_cert(read_certificates(certificate)?, read_key(key)?);
        config.map_err(|error| {
            let (certificate, key) = (certificate.display(), key.display());
            let remedy = remedy(&error.to_string()).unwrap_or("check that they belong together");
            format!(
                "cannot use the certificate {certificate} with the key {key}: {error}; {remedy}"
            )
        })
    }
}

fn is_ip_address(address: &ServerAddr) -> bool {
    address.host().parse::<IpAddr>().is_ok()
}

/// Returns the cause and the remedy if the text of an error is about a rejected certificate.
pub(crate) fn remedy(error: &str) -> Option<&'static str> {
    let found = REMEDIES.iter().find(|(name, _)| error.contains(name));
    found.map(|(_, remedy)| *remedy)
}

/// Returns the text of an error without the functions of the client library, which users cannot call.
pub(crate) fn without_function_names(error: &str) -> String {
    let (cause, _advice) = error.split_once("; tls_").unwrap_or((error, ""));
    match cause.split_once(" asks for TLS, but ") {
        Some((_function, problem)) => format!("the settings require TLS, but {problem}"),
        None => cause.to_owned(),
    }
}

fn read_pem(path: &Path) -> Result<String, String> {
    let content = read_settings(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(decode_pem(&content))
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = read_pem(path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let found = found.ok().filter(|found| !found.is_empty());
    found.ok_or_else(|| format!("{}: expected certificates in PEM format", path.display()))
}

fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    // The error of the parser can contain a line of the key.
    PrivateKeyDer::from_pem_slice(read_pem(path)?.as_bytes()).map_err(|_| {
        let path = path.display();
        format!("{path}: expected a private key in PEM format, without a passphrase")
    })
}

fn read_roots(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(path)? {
        let added = roots.add(certificate);
        added.map_err(|error| format!("{}: invalid CA certificate: {error}", path.display()))?;
    }
    Ok(roots)
}

/// The IP addresses that a cluster has announced, and the configured host names for which they stand. The client library
/// knows that only of the addresses that it has discovered itself.
#[derive(Debug, Default)]
pub(crate) struct Aliases {
    announced: Vec<ServerName<'static>>,
    host_names: Vec<ServerName<'static>>,
}

impl Aliases {
    fn new(configured: &[ServerAddr], pool: &[ServerAddr]) -> Self {
        let name_of = |address: &ServerAddr| ServerName::try_from(address.host().to_owned()).ok();
        let announced = pool
            .iter()
            .filter(|address| is_ip_address(address) && !configured.contains(address));
        let named = configured.iter().filter(|address| !is_ip_address(address));
        Self {
            announced: announced.filter_map(name_of).collect(),
            host_names: named.filter_map(name_of).collect(),
        }
    }

    /// Returns the other names for which the certificate of a server may be issued.
    fn of(&self, name: &ServerName<'_>) -> &[ServerName<'static>] {
        if self.announced.contains(&name.to_owned()) {
            &self.host_names
        } else {
            &[]
        }
    }
}

fn build_verifier(
    roots: RootCertStore,
    provider: &Arc<CryptoProvider>,
) -> Option<Arc<WebPkiServerVerifier>> {
    let builder =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
    builder.build().ok()
}

/// Verifies servers with the given certificates, or else with the system's. It reads those at the first handshake, so that
/// connections without TLS do not depend on them.
#[derive(Debug)]
struct Verifier {
    aliases: Aliases,
    provider: Arc<CryptoProvider>,
    /// `None` if the system has no certificates.
    verifier: OnceLock<Option<Arc<WebPkiServerVerifier>>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verifier = self.verifier.get_or_init(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(load_native_certs().certs);
            build_verifier(roots, &self.provider)
        });
        let verifier = verifier.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        let verify = |name: &ServerName<'_>| {
            verifier.verify_server_cert(certificate, intermediates, name, ocsp_response, now)
        };
        verify(name).or_else(|error| {
            let mut aliases = self.aliases.of(name).iter();
            aliases.find_map(|alias| verify(alias).ok()).ok_or(error)
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = &self.provider.signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_announced_ip_addresses_stand_for_the_configured_names() {
        let pool = [
            "nats.example",
            "10.0.0.1",
            "10.0.0.2",
            "[fd00::2]",
            "other.example",
        ];
        let pool = pool.map(|address| address.parse::<ServerAddr>().unwrap());
        let aliases = Aliases::new(&pool[..2], &pool);
        let of = |name: &'static str| aliases.of(&name.try_into().unwrap()).to_vec();
        for name in ["10.0.0.2", "fd00::2"] {
            assert_eq!(of(name), ["nats.example".try_into().unwrap()], "{name}");
        }
        for name in ["10.0.0.1", "10.0.0.3", "other.example"] {
            assert_eq!(of(name), [], "{name}");
        }
    }
}
