//! Connections to the servers that a cluster announces.

use std::fs;
use std::time::Duration;

use lifeboat_client::internal::{ConnectSettings, Succession, Tls};
use lifeboat_wait::{Probe, until};
use rcgen::CertifiedKey;

use super::Server;
use super::tls::tls_block;

/// Starts a node of a cluster that requires TLS.
async fn start_node(name: &str, identity: &CertifiedKey<rcgen::KeyPair>, route: &str) -> Server {
    let directory = tempfile::tempdir().unwrap();
    let (root, key) = (directory.path(), identity.signing_key.serialize_pem());
    fs::write(root.join("server.pem"), identity.cert.pem()).unwrap();
    fs::write(root.join("server.key"), key).unwrap();
    let configuration = format!(
        "server_name: {name}\njetstream: false\n{}\ncluster {{ name: c, listen: \"127.0.0.1:-1\", routes: [{route}] }}",
        tls_block(root, "")
    );
    Server::start(directory, &configuration).await
}

#[tokio::test]
#[ignore = "slow"]
async fn announced_address_is_verified_against_the_configured_name() {
    let identity = rcgen::generate_simple_self_signed([String::from("localhost")]).unwrap();
    let first = start_node("first", &identity, "").await;
    let route = first.ports()["cluster"][0].to_string();
    let _second = start_node("second", &identity, &route).await;
    let mut settings = ConnectSettings {
        servers: vec![first.url.replace("127.0.0.1", "localhost")],
        tls: Tls {
            ca: Some(first.path("server.pem")),
            ..Tls::default()
        },
        ..ConnectSettings::default()
    };
    let connection = Succession::default().open(&settings, None).await.unwrap();
    until(Duration::from_secs(30), || async {
        let next = Succession::default().open(&settings, Some(&connection));
        if next.await.unwrap().has_server_of(&connection) {
            Probe::Pending(String::from("it is connected to the first server"))
        } else {
            Probe::Ready(())
        }
    })
    .await
    .unwrap();

    // A configured IP address still needs its own certificate.
    settings.servers = vec![first.url.clone()];
    assert!(Succession::default().open(&settings, None).await.is_err());
}
