//! TLS connections to a container engine, without a default crypto provider.

use std::fs;

use super::{Server, write_certificates};
use crate::support::Called;

/// A NATS server stands in for the engine: it completes the handshake, and then does not speak HTTP.
#[tokio::test]
async fn completes_the_handshake_with_a_container_engine() {
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let path = |name: &str| directory.path().join(name);
    fs::rename(path("client.pem"), path("cert.pem")).unwrap();
    fs::rename(path("client.key"), path("key.pem")).unwrap();
    let configuration = format!(
        "tls {{ cert_file: {:?}, key_file: {:?}, ca_file: {:?}, verify: true, handshake_first: true }}",
        path("server.pem"),
        path("server.key"),
        path("ca.pem"),
    );
    let server = Server::start(directory, &configuration).await;
    let (_, host) = server.url.split_once("://").unwrap();
    let arguments = [
        "drill",
        "run",
        "r1-restored-from-backup",
        "--runtime",
        "container",
    ];
    let mut command = server.lifeboat.command(&arguments);
    command
        .env("DOCKER_HOST", format!("tcp://{host}"))
        .env("DOCKER_TLS_VERIFY", "1")
        .env_remove("DOCKER_CERT_PATH");
    for expected in ["TLS requires DOCKER_CERT_PATH", host] {
        let called = Called::from(command.output().unwrap());
        let output = called.stdout + &called.stderr;
        assert!(output.contains(expected), "{output}");
        for unexpected in ["panic", "certificate"] {
            assert!(!output.contains(unexpected), "{output}");
        }
        command.env("DOCKER_CERT_PATH", server.directory.path());
    }
}
