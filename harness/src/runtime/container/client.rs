//! Creates the client of the container engine, and prepares TLS for it.

use std::error::Error;
use std::{env, fs};

use async_nats::rustls::crypto::ring;
use testcontainers::bollard::Docker;
use testcontainers::core::client::docker_client_instance;

/// Returns the client that testcontainers shares within the process.
pub(super) async fn docker_client() -> Result<Docker, Box<dyn Error + Send + Sync>> {
    let has_properties = has_tls_properties();
    if has_properties || has_tls_variables() {
        // testcontainers would panic.
        if !has_properties && env::var_os("DOCKER_CERT_PATH").is_none() {
            return Err("TLS requires DOCKER_CERT_PATH with ca.pem, cert.pem and key.pem".into());
        }
        // bollard accepts no TLS configuration, and panics if rustls has no default crypto provider. A provider that
        // the program has installed stays in place.
        #[expect(
            clippy::allow_attributes,
            reason = "it depends on the version of rustls"
        )]
        #[allow(deprecated, reason = "the other provider takes minutes to build")]
        let _is_first = ring::default_provider().install_default();
    }
    Ok(docker_client_instance().await?)
}

fn has_tls_variables() -> bool {
    let host = env::var("DOCKER_HOST").unwrap_or_default();
    let verifies = env::var("DOCKER_TLS_VERIFY").is_ok_and(|value| value == "1");
    match host.to_ascii_lowercase().split_once("://") {
        Some(("https", _)) => true,
        Some(("tcp" | "http", _)) => verifies,
        Some(_) | None => false,
    }
}

/// Whether the settings file of testcontainers mentions TLS. It counts if the program enables `properties-config`.
fn has_tls_properties() -> bool {
    let path = etcetera::home_dir().map(|home| home.join(".testcontainers.properties"));
    let text = path.ok().and_then(|path| fs::read_to_string(path).ok());
    text.is_some_and(|text| text.contains("docker.tls.verify") || text.contains("docker.cert.path"))
}
