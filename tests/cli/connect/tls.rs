//! TLS without a default crypto provider, with broken system certificates, and with certificates that rustls rejects.

use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::panic::catch_unwind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lifeboat_client::internal::{ConnectSettings, Connection, Tls};
use lifeboat_harness::{Cluster, Runtime};
use lifeboat_wait::{Probe, until};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rstest::rstest;
use rustls::ClientConfig;
use rustls::crypto::CryptoProvider;
use serde_json::{Value, json};

use super::{Server, write_certificates};
use crate::support::Called;

pub(super) fn tls_block(directory: &Path, more: &str) -> String {
    let [certificate, key] = ["server.pem", "server.key"].map(|name| directory.join(name));
    format!("tls {{ cert_file: {certificate:?}, key_file: {key:?}, {more} }}")
}

/// Starts a server that requires TLS, with the certificates that a function writes.
async fn start(write: impl FnOnce(&Path), more: &str) -> Server {
    let directory = tempfile::tempdir().unwrap();
    write(directory.path());
    let configuration = tls_block(directory.path(), more);
    Server::start(directory, &configuration).await
}

fn path(server: &Server, name: &str) -> String {
    server.path(name).to_str().unwrap().to_owned()
}

/// The variables that replace the system's certificates with those of a file.
fn trusting(file: &str) -> [(&str, &str); 2] {
    [("SSL_CERT_FILE", file), ("SSL_CERT_DIR", "")]
}

#[tokio::test]
async fn the_engine_neither_needs_nor_installs_a_default_provider() {
    #[expect(deprecated, reason = "it asks for the default provider")]
    let has_default = catch_unwind(ClientConfig::builder).is_ok();
    assert!(
        !has_default,
        "tests need the feature `custom-provider` of rustls"
    );
    let server = start(write_certificates, "").await;
    let settings = ConnectSettings {
        servers: vec![server.url.clone()],
        tls: Tls {
            ca: Some(server.path("ca.pem")),
            ..Tls::default()
        },
        ..ConnectSettings::default()
    };
    let connection = Connection::open(&settings).await.unwrap();
    assert_eq!(connection.stream_names().await.unwrap(), [""; 0]);
    assert!(CryptoProvider::get_default().is_none());
}

#[tokio::test]
async fn verifies_servers_with_the_certificates_of_the_system() {
    let server = start(write_certificates, "handshake_first: auto").await;
    let (_, host) = server.url.split_once("://").unwrap();
    let (plain, encrypted) = (format!("nats://{host}"), format!("tls://{host}"));
    let (ca, other) = (path(&server, "ca.pem"), path(&server, "client.pem"));
    for arguments in [
        &["-s", &plain][..],
        &["-s", &encrypted],
        &["-s", &plain, "--tlsfirst"],
    ] {
        let _done = server.back_up(arguments, &trusting(&ca)).expect_code(0);
        let called = server.back_up(arguments, &trusting(&other)).expect_code(14);
        assert!(called.stderr.contains("certificate"), "{}", called.stderr);
    }
    fs::write(&other, "").unwrap();
    let called = server.back_up(&["-s", &plain], &trusting(&other));
    let stderr = called.expect_code(14).stderr;
    assert!(stderr.contains("its CA with --tlsca"), "{stderr}");
}

#[tokio::test]
async fn unreadable_system_certificates_matter_only_if_they_are_used() {
    let plain = Server::start(tempfile::tempdir().unwrap(), "").await;
    let broken = trusting("missing.pem");
    let _done = plain.back_up(&["-s", &plain.url], &broken).expect_code(0);
    let server = start(write_certificates, "").await;
    let arguments = ["-s", &server.url, "--tlsca", &path(&server, "ca.pem")];
    let _done = server.back_up(&arguments, &broken).expect_code(0);
    let arguments = [
        "-s",
        &server.url,
        "--tlsca",
        &path(&server, "ca.pem").replace("ca.pem", "server.key"),
    ];
    let stderr = server.back_up(&arguments, &[]).expect_code(2).stderr;
    assert!(
        stderr.contains("server.key: expected certificates"),
        "{stderr}"
    );
}

/// Writes a self-signed certificate with this X.509 version.
fn write_self_signed(directory: &Path, is_ca: IsCa, version: u8) {
    const VERSION_3: [u8; 5] = [0xA0, 3, 2, 1, 2];
    let mut params = CertificateParams::new([String::from("127.0.0.1")]).unwrap();
    params.is_ca = is_ca;
    let key = KeyPair::generate().unwrap();
    let mut der = params.self_signed(&key).unwrap().der().to_vec();
    let field = der.windows(5).position(|bytes| bytes == VERSION_3).unwrap();
    der[field + 4] = version - 1;
    let der = STANDARD.encode(der);
    let pem = format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----\n");
    fs::write(directory.join("server.pem"), pem).unwrap();
    fs::write(directory.join("server.key"), key.serialize_pem()).unwrap();
}

#[tokio::test]
async fn a_ca_certificate_on_a_server_is_rejected_with_a_remedy_that_works() {
    for (is_ca, code) in [
        (IsCa::Ca(BasicConstraints::Unconstrained), 14),
        (IsCa::ExplicitNoCa, 0),
    ] {
        let server = start(|directory| write_self_signed(directory, is_ca, 3), "").await;
        let arguments = ["-s", &server.url, "--tlsca", &path(&server, "server.pem")];
        let stderr = server.back_up(&arguments, &[]).expect_code(code).stderr;
        let has_remedy = stderr.contains("CA:TRUE") && stderr.contains("CA:FALSE");
        assert_eq!(has_remedy, code != 0, "{stderr}");
    }
}

#[tokio::test]
async fn a_certificate_of_version_1_is_rejected_with_a_remedy() {
    let write = |directory: &Path| {
        write_certificates(directory);
        write_self_signed(directory, IsCa::NoCa, 1);
    };
    let server = start(write, "").await;
    let arguments = ["-s", &server.url, "--tlsca", &path(&server, "ca.pem")];
    let stderr = server.back_up(&arguments, &[]).expect_code(14).stderr;
    assert!(stderr.contains("version 1; issue it again"), "{stderr}");
}

#[tokio::test]
async fn a_server_without_tls_is_rejected_if_a_ca_is_given() {
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let server = Server::start(directory, "").await;
    let arguments = ["-s", &server.url, "--tlsca", &path(&server, "ca.pem")];
    let stderr = server.back_up(&arguments, &[]).expect_code(14).stderr;
    assert!(stderr.contains("the settings require TLS"), "{stderr}");
    assert!(!stderr.contains("tls_"), "{stderr}");
}

/// Starts a member of a cluster without JetStream. Its `max_payload` tells it from the others.
async fn start_member(certificates: &Path, routes: &Value, max_payload: usize) -> Server {
    let configuration = format!(
        "jetstream: false\nmax_payload: {max_payload}\n{}\n\
         cluster {{ name: pair, listen: \"127.0.0.1:-1\", routes: {routes} }}",
        tls_block(certificates, "")
    );
    Server::start(tempfile::tempdir().unwrap(), &configuration).await
}

fn address(server: &Server) -> &str {
    server.url.split_once("://").unwrap().1
}

fn greeting(server: &Server) -> String {
    let socket = TcpStream::connect(address(server)).unwrap();
    BufReader::new(socket).lines().next().unwrap().unwrap()
}

#[rstest]
#[tokio::test]
async fn a_connection_moves_to_a_server_that_was_announced(
    #[values("127.0.0.1", "localhost")] host: &str,
) {
    let certificates = tempfile::tempdir().unwrap();
    write_certificates(certificates.path());
    let first = start_member(certificates.path(), &json!([]), 1000).await;
    let second = start_member(certificates.path(), &first.ports()["cluster"], 2000).await;
    let announced = until(Duration::from_secs(20), || async {
        match greeting(&first) {
            greeting if greeting.contains(address(&second)) => Probe::Ready(()),
            greeting => Probe::Pending(greeting),
        }
    });
    announced.await.unwrap();
    let settings = ConnectSettings {
        servers: vec![first.url.replace("127.0.0.1", host)],
        tls: Tls {
            ca: Some(certificates.path().join("ca.pem")),
            ..Tls::default()
        },
        ..ConnectSettings::default()
    };
    let connection = Connection::open(&settings).await.unwrap();
    drop(first);
    let moved = until(Duration::from_secs(20), || async {
        match connection.max_payload() {
            2000 => Probe::Ready(()),
            _ => Probe::Pending(String::from("not at the second server")),
        }
    });
    moved.await.unwrap();
}

/// The harness trusts the system's certificates only, so this test starts itself again with other ones.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_harness_connects_to_nodes_that_require_tls() {
    const DIRECTORY: &str = "LIFEBOAT_TEST_CERTIFICATES";
    if let Some(directory) = env::var_os(DIRECTORY) {
        let builder = Cluster::builder().runtime(Runtime::Process).nodes(2);
        let builder = builder.extra_config(tls_block(Path::new(&directory), ""));
        let cluster = builder.start().await.unwrap();
        let _leader = cluster.step_down_meta().await.unwrap();
        assert!(CryptoProvider::get_default().is_none());
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let output = Command::new(env::current_exe().unwrap())
        .arg("the_harness_connects_to_nodes_that_require_tls")
        .arg("--include-ignored")
        .env(DIRECTORY, directory.path())
        .envs(trusting(directory.path().join("ca.pem").to_str().unwrap()))
        .output();
    let stdout = Called::from(output.unwrap()).expect_code(0).stdout;
    assert!(stdout.contains("1 passed"), "{stdout}");
}
