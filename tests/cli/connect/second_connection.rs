//! Exact headers need a second connection. It takes every login, and `republish` works without it.

use std::fs;

use async_nats::ConnectOptions;
use nkeys::KeyPair;
use rstest::rstest;
use serde_json::{Value, json};

use super::logins::{credentials_of, operator};
use super::tls::tls_block;
use super::{Server, write_certificates};

/// The test's own client uses it, and so needs no TLS.
const WEBSOCKET: &str = "websocket { listen: \"127.0.0.1:-1\", no_tls: true }";

#[rstest]
#[case::token("token")]
#[case::nkey("nkey")]
#[case::credentials("credentials")]
#[case::tls("tls")]
#[case::tls_first("tls-first")]
#[case::no_room("no-room")]
#[tokio::test(flavor = "multi_thread")]
async fn messages_are_republished(#[case] kind: &str) {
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
    let log = republish(&server, own).await;
    let is_open = log.contains("the connection for exact headers is open");
    assert_eq!(is_open, kind != "no-room", "{log}");
}

/// Undoes a purge, and returns the log.
async fn republish(server: &Server, options: ConnectOptions) -> String {
    let ports = server.ports();
    let address = ports["websocket"][0].as_str().unwrap();
    let client = options.connect(address).await.unwrap();
    let request = async |subject: &'static str, body: &'static str| {
        let response = client.request(subject, body.into()).await.unwrap();
        serde_json::from_slice::<Value>(&response.payload).unwrap()
    };
    request("$JS.API.STREAM.CREATE.S", r#"{"name": "S"}"#).await;
    for _ in 0..20 {
        request("S", "x").await;
    }
    let backup = ["backup", "stream", "S", "b", "--context=c"];
    let _saved = server.lifeboat.call(&backup).expect_code(0);
    request("$JS.API.STREAM.PURGE.S", "").await;

    let republish = ["republish", "b", "--context=c", "--verbose"];
    let log = server.lifeboat.call(&republish).expect_code(0).stderr;
    let info = request("$JS.API.STREAM.INFO.S", "").await;
    assert_eq!(info["state"]["messages"], 20);
    log
}
