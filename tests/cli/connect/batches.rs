//! Batches need a second connection. It takes every login, and a backup works without it.

use std::fs;

use async_nats::ConnectOptions;
use nkeys::KeyPair;
use rstest::rstest;
use serde_json::json;

use super::logins::{credentials_of, operator};
use super::tls::tls_block;
use super::{Server, write_certificates};

/// The test's own client uses it, and so needs no TLS.
const WEBSOCKET: &str = "websocket { listen: \"127.0.0.1:-1\", no_tls: true }";

#[rstest]
#[case::token("token", "messages=20")]
#[case::nkey("nkey", "messages=20")]
#[case::credentials("credentials", "messages=20")]
#[case::tls("tls", "messages=20")]
#[case::tls_first("tls-first", "messages=20")]
#[case::denied(
    "denied",
    "more: permissions violation: publish to $JS.API.DIRECT.GET.S"
)]
#[case::no_room("no-room", "more: a second connection has failed")]
#[tokio::test(flavor = "multi_thread")]
async fn new_messages_are_saved(#[case] kind: &str, #[case] logged: &str) {
    let (directory, own) = (tempfile::tempdir().unwrap(), ConnectOptions::new());
    let path = |name: &str| directory.path().join(name);
    let (configuration, mut context, own) = match kind {
        "token" => (
            "authorization { token: t }".into(),
            json!({ "token": "t" }),
            own.token("t".into()),
        ),
        "nkey" => {
            let key = KeyPair::new_user();
            fs::write(path("key"), key.seed().unwrap()).unwrap();
            let users = format!(
                "authorization {{ users: [{{ nkey: {} }}] }}",
                key.public_key()
            );
            (
                users,
                json!({ "nkey": path("key") }),
                own.nkey(key.seed().unwrap()),
            )
        }
        "credentials" => {
            let operator = operator();
            fs::write(path("key"), credentials_of(&operator)).unwrap();
            let own = own.credentials(&credentials_of(&operator)).unwrap();
            (operator.configuration, json!({ "creds": path("key") }), own)
        }
        "denied" => {
            let users = r#"no_auth_user: u, authorization { users: [{ user: u, permissions: { publish: { deny: "$JS.API.DIRECT.>" } } }] }"#;
            (users.into(), json!({}), own)
        }
        "no-room" => ("max_connections: 2".into(), json!({}), own),
        _ => {
            write_certificates(directory.path());
            let (ca, is_first) = (path("ca.pem"), kind == "tls-first");
            let more = format!("ca_file: {ca:?}, verify: true, handshake_first: {is_first}");
            let context = json!({ "ca": ca, "cert": path("client.pem"), "key": path("client.key"), "tls_first": is_first });
            (tls_block(directory.path(), &more), context, own)
        }
    };
    let server = Server::start(directory, &format!("{configuration}\n{WEBSOCKET}")).await;
    context["url"] = json!(server.url);
    server.write_context("c", &context);
    check_point(&server, own, logged).await;
}

async fn check_point(server: &Server, own: ConnectOptions, logged: &str) {
    let ports = server.ports();
    let client = own
        .connect(ports["websocket"][0].as_str().unwrap())
        .await
        .unwrap();
    let config = json!({ "name": "S", "allow_direct": true }).to_string();
    client
        .request("$JS.API.STREAM.CREATE.S", config.into())
        .await
        .unwrap();
    let backup = ["backup", "account", "--repo=r", "--context=c", "--verbose"];
    let _first = server.lifeboat.call(&backup).expect_code(0);
    for _ in 0..20 {
        client.request("S", "x".into()).await.unwrap();
    }
    let log = server.lifeboat.call(&backup).expect_code(0).stderr;
    let has_batches = client.is_server_compatible(2, 11, 0);
    assert!(log.contains(logged) || !has_batches, "{log}");
    let listed = server
        .lifeboat
        .call(&["repo", "list", "--repo=r", "--json"]);
    assert_eq!(listed.json()["streams"]["S"]["messages"], 20);
}
