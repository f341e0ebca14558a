//! Buckets without credentials. A loopback port stands for both the store and the metadata service.

use std::net::{SocketAddr, TcpStream};

use rstest::rstest;
use tokio::net::TcpSocket;

use crate::support::{Called, Lifeboat};

/// Returns a socket that refuses connections until it listens.
fn reserve_port() -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket
}

fn expect_advice(scheme: &str, service: SocketAddr, variable: &str) {
    let lifeboat = Lifeboat::new();
    let url = format!("http://{service}");
    let mut command = lifeboat.command(&[
        "repo",
        "list",
        "--repo",
        &format!("{scheme}://backups/nats"),
    ]);
    command
        .env_clear()
        .env("HOME", lifeboat.home.path())
        .env("AWS_ENDPOINT_URL", &url)
        .env("AWS_METADATA_ENDPOINT", &url)
        .env("GOOGLE_BASE_URL", &url)
        .env("GCE_METADATA_HOST", service.to_string())
        .env("GCE_METADATA_IP", service.to_string())
        .env("AZURE_STORAGE_ACCOUNT_NAME", "account")
        .env("AZURE_STORAGE_ENDPOINT", &url)
        .env(
            "IDENTITY_ENDPOINT",
            format!("{url}/metadata/identity/oauth2/token"),
        );
    let error = Called::from(command.output().unwrap())
        .expect_code(14)
        .stderr;
    assert!(error.contains(variable), "{error}");
    // The patient client, which retries for minutes, has a far higher limit.
    assert!(error.contains("max_retries: 6,"), "{error}");
}

#[rstest]
#[case("s3", "AWS_ACCESS_KEY_ID")]
#[case("gs", "GOOGLE_APPLICATION_CREDENTIALS")]
#[case("az", "AZURE_STORAGE_ACCOUNT_KEY")]
#[ignore = "slow"]
fn error_names_the_missing_variable(#[case] scheme: &str, #[case] variable: &str) {
    let socket = reserve_port();
    expect_advice(scheme, socket.local_addr().unwrap(), variable);
}

#[tokio::test]
#[ignore = "slow"]
async fn dropped_packets_are_not_retried_for_minutes() {
    let listener = reserve_port().listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    // With a full backlog, the system drops further connection attempts.
    let _waiting = TcpStream::connect(address).unwrap();
    expect_advice("s3", address, "AWS_PROFILE");
}
