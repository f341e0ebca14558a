//! Creates the client of the container engine, and prepares TLS for it.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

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
        lifeboat_tls::install_crypto_provider();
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
    let text = read_properties();
    text.contains("docker.tls.verify") || text.contains("docker.cert.path")
}

fn read_properties() -> String {
    let path = etcetera::home_dir().map(|home| home.join(".testcontainers.properties"));
    let text = path.ok().and_then(|path| fs::read_to_string(path).ok());
    text.unwrap_or_default()
}

/// Whether this process reaches the ports that the engine publishes on 127.0.0.1.
pub(super) fn shares_loopback() -> bool {
    let properties = read_properties();
    if properties.contains("docker.host") || properties.contains("tc.host") {
        return false;
    }
    let host = env::var("DOCKER_HOST").unwrap_or_default();
    let is_in_container = Path::new("/.dockerenv").exists();
    is_on_loopback(&host, is_in_container && is_socket_mounted(&host))
}

/// Whether the engine's socket comes from outside of this container. If that is unknown, it does.
fn is_socket_mounted(docker_host: &str) -> bool {
    let socket = docker_host.strip_prefix("unix://");
    let socket = fs::canonicalize(socket.unwrap_or("/var/run/docker.sock"));
    let (Ok(socket), Ok(mounts)) = (socket, fs::read_to_string("/proc/self/mounts")) else {
        return true;
    };
    let mut mount_points = mounts.lines().filter_map(|line| line.split(' ').nth(1));
    mount_points.any(|mount_point| mount_point != "/" && socket.starts_with(mount_point))
}

/// A socket that is mounted into a container leads to the engine of the container's host.
fn is_on_loopback(docker_host: &str, has_mounted_socket: bool) -> bool {
    match docker_host.to_ascii_lowercase().split_once("://") {
        Some(("unix" | "npipe", _)) | None => !has_mounted_socket,
        Some((_, address)) => matches!(
            address.split([':', '/']).next(),
            Some("localhost" | "127.0.0.1")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_engine_of_this_machine_is_on_loopback() {
        for local in [
            "",
            "unix:///run/user/1000/docker.sock",
            "tcp://localhost:2375",
        ] {
            assert!(is_on_loopback(local, false), "{local}");
        }
        for remote in ["tcp://docker:2376", "https://localhost.example:2376"] {
            assert!(!is_on_loopback(remote, false), "{remote}");
        }
        assert!(!is_on_loopback("unix:///var/run/docker.sock", true));
    }
}
