//! Chooses the crypto provider for all TLS connections: those to NATS, object stores, container engines and downloads.
//!
//! This crate offers no stable API, apart from its feature `aws-lc-rs`.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

/// Returns the provider that the program has installed, for example for FIPS, or else the one of this build.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    #[cfg(feature = "aws-lc-rs")]
    let built_in = rustls::crypto::aws_lc_rs::default_provider;
    #[cfg(not(feature = "aws-lc-rs"))]
    #[expect(deprecated, reason = "aws-lc-rs makes the first build slower")]
    let built_in = rustls::crypto::ring::default_provider;
    (CryptoProvider::get_default().cloned()).unwrap_or_else(|| Arc::new(built_in()))
}

/// Makes [`crypto_provider`] the provider of the process, for a library that accepts no configuration.
pub fn install_crypto_provider() {
    // It fails only if the process has that provider already.
    let _is_first = Arc::unwrap_or_clone(crypto_provider()).install_default();
}
