//! Logins in addresses and contexts, user JWTs, and WebSockets.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use nkeys::KeyPair;
use rstest::rstest;
use serde_json::{Value, json};

use super::{Server, write_certificates};

#[tokio::test]
async fn accepts_logins_in_addresses() {
    let configuration = "authorization { users = [ { user: ops, password: \"p@ss/w:rd\" } ] }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    let host = server.url.strip_prefix("nats://").unwrap();
    let url = format!("nats://ops:p%40ss%2Fw%3Ard@{host}");
    let _done = server.back_up(&["-s", &url], &[]).expect_code(0);
    let _done = server.back_up(&[], &[("NATS_URL", &url)]).expect_code(0);
    server.write_context("prod", &json!({ "url": url }));
    let _done = server.back_up(&["--context", "prod"], &[]).expect_code(0);
    // Empty variables, and logins of other servers, are ignored.
    let foreign = [
        ("NATS_CREDS", "/no/such/file"),
        ("NATS_TOKEN", ""),
        ("NATS_TIMEOUT", ""),
        ("NATS_CA", ""),
    ];
    let _done = server.back_up(&["-s", &url], &foreign).expect_code(0);
    let wrong = format!("nats://ops:s3cret@{host}");
    let called = server.back_up(&["-s", &wrong], &[]).expect_code(14);
    assert!(!called.stderr.contains("s3cret"), "{}", called.stderr);

    let configuration = "authorization { token: \"to%ken\" }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    let host = server.url.strip_prefix("nats://").unwrap();
    let url = format!("nats://to%25ken@{host}");
    let _done = server.back_up(&["-s", &url], &[]).expect_code(0);
}

#[rstest]
#[tokio::test]
async fn connects_with_websockets(#[values(false, true)] is_encrypted: bool) {
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let tls = match is_encrypted {
        true => format!(
            "tls {{ cert_file: {:?}, key_file: {:?} }}",
            path("server.pem"),
            path("server.key")
        ),
        false => String::from("no_tls: true"),
    };
    let authority = path("ca.pem");
    let configuration = format!(
        "authorization {{ token: s3cret }}\nwebsocket {{ listen: \"127.0.0.1:-1\", {tls} }}"
    );
    let server = Server::start(directory, &configuration).await;
    let url = server.ports()["websocket"][0].as_str().unwrap().to_owned();
    let scheme = if is_encrypted { "wss://" } else { "ws://" };
    assert!(url.starts_with(scheme), "{url}");
    let mut arguments = vec!["-s", &*url, "--token", "s3cret"];
    if is_encrypted {
        arguments.extend(["--tlsca", &authority]);
    }
    let _done = server.back_up(&arguments, &[]).expect_code(0);
}

/// The configuration of a server in operator mode, and a user of an account with JetStream.
pub(super) struct Operator {
    pub(super) configuration: String,
    user_jwt: String,
    user_seed: String,
}

/// Signs claims as `nsc` does.
fn sign(issuer: &KeyPair, subject: &KeyPair, mut claims: Value) -> String {
    claims["version"] = json!(2);
    let header = json!({ "typ": "JWT", "alg": "ed25519-nkey" });
    let body = json!({
        "jti": "1",
        "iat": 1,
        "iss": issuer.public_key(),
        "sub": subject.public_key(),
        "name": claims["type"],
        "nats": claims,
    });
    let [header, body] = [header, body].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let text = format!("{header}.{body}");
    let signature = issuer.sign(text.as_bytes()).unwrap();
    format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
}

pub(super) fn operator() -> Operator {
    let (operator, user) = (KeyPair::new_operator(), KeyPair::new_user());
    let (system, account) = (KeyPair::new_account(), KeyPair::new_account());
    let unlimited = [
        "subs",
        "data",
        "payload",
        "imports",
        "exports",
        "conn",
        "leaf",
        "mem_storage",
        "disk_storage",
        "streams",
        "consumer",
    ];
    let mut limits: Value = unlimited.map(|name| (name, -1)).into_iter().collect();
    limits["wildcards"] = json!(true);
    let mut system_limits = limits.clone();
    for name in &unlimited[7..] {
        system_limits[name] = json!(0);
    }
    let account_jwt = |key: &KeyPair, limits: &Value| {
        let claims = json!({ "type": "account", "limits": limits });
        sign(&operator, key, claims)
    };
    let configuration = format!(
        "operator: {}\nsystem_account: {}\nresolver: MEMORY\nresolver_preload: {{ {}: {}, {}: {} }}",
        sign(&operator, &operator, json!({ "type": "operator" })),
        system.public_key(),
        system.public_key(),
        account_jwt(&system, &system_limits),
        account.public_key(),
        account_jwt(&account, &limits),
    );
    let claims =
        json!({ "type": "user", "pub": {}, "sub": {}, "subs": -1, "data": -1, "payload": -1 });
    Operator {
        configuration,
        user_jwt: sign(&account, &user, claims),
        user_seed: user.seed().unwrap(),
    }
}

#[tokio::test]
async fn accepts_user_jwts_and_embedded_credentials() {
    let Operator {
        configuration,
        user_jwt,
        user_seed,
    } = operator();
    let server = Server::start(tempfile::tempdir().unwrap(), &configuration).await;
    let arguments = ["-s", &server.url, "--jwt", &user_jwt, "--seed", &user_seed];
    let _done = server.back_up(&arguments, &[]).expect_code(0);
    let seed = server.path("seed");
    fs::write(&seed, &user_seed).unwrap();
    let stored = format!("file://{}", seed.display());
    let arguments = [
        "-s",
        &server.url,
        "--jwt",
        "env://MY_JWT",
        "--seed",
        &stored,
    ];
    let environment = [("MY_JWT", &*user_jwt)];
    let _done = server.back_up(&arguments, &environment).expect_code(0);
    let jwt = json!({ "url": server.url, "user_jwt": user_jwt, "user_seed": user_seed });
    server.write_context("jwt", &jwt);
    let _done = server.back_up(&["--context", "jwt"], &[]).expect_code(0);

    // As `nats context add --embed` writes it.
    let credentials = format!(
        "-----BEGIN NATS USER JWT-----\n{user_jwt}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{user_seed}\n------END USER NKEY SEED------\n"
    );
    let embedded = |text: &str| format!("data:;base64,{}", STANDARD.encode(text));
    let context = |creds: &str| json!({ "url": server.url, "creds": creds });
    server.write_context("embedded", &context(&embedded(&credentials)));
    let _done = server
        .back_up(&["--context", "embedded"], &[])
        .expect_code(0);
    let secret = STANDARD.encode("s3cret s3cret s3cret");
    for (creds, expected) in [
        (embedded("s3cret s3cret s3cret"), "expected a JWT"),
        (format!("data:;base64,!{secret}"), "creds"),
        (format!("data:text/plain,{secret}"), "creds"),
    ] {
        server.write_context("broken", &context(&creds));
        let called = server.back_up(&["--context", "broken"], &[]);
        assert!(called.code != Some(0) && called.stderr.contains(expected));
        assert!(!called.stderr.contains(&secret), "{}", called.stderr);
    }
}

pub(super) fn credentials_of(operator: &Operator) -> String {
    format!(
        "-----BEGIN NATS USER JWT-----\n{}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{}\n------END USER NKEY SEED------\n",
        operator.user_jwt, operator.user_seed
    )
}

#[tokio::test]
async fn accepts_credentials_as_editors_save_them() {
    let operator = operator();
    let server = Server::start(tempfile::tempdir().unwrap(), &operator.configuration).await;
    let (text, path) = (credentials_of(&operator), server.path("user.creds"));
    let utf16 = format!("\u{feff}{text}");
    for content in [
        text.replace('\n', " \t\n").into_bytes(),
        text.replace('\n', "\n  ").into_bytes(),
        format!("\u{feff}{}", text.replace('\n', "\r\n").trim_end()).into_bytes(),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
    ] {
        fs::write(&path, content).unwrap();
        let arguments = ["-s", &server.url, "--creds", path.to_str().unwrap()];
        let _done = server.back_up(&arguments, &[]).expect_code(0);
    }
}

/// One server requires the JWT and the other one the token, so both are sent if both servers accept the login.
#[tokio::test]
#[ignore = "slow"]
async fn sends_a_token_together_with_credentials() {
    let operator = operator();
    let token = "s3c:r@t%";
    let requires_token = format!("authorization {{ token: {token:?} }}");
    for configuration in [&operator.configuration, &requires_token] {
        let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
        let (url, path) = (&*server.url, server.path("user.creds"));
        fs::write(&path, credentials_of(&operator)).unwrap();
        let creds = path.to_str().unwrap();
        let (jwt, seed) = (&*operator.user_jwt, &*operator.user_seed);
        server.write_context(
            "both",
            &json!({ "url": url, "creds": creds, "token": token }),
        );
        server.write_context("creds", &json!({ "url": url, "creds": creds }));
        server.write_context("token", &json!({ "url": url, "token": token }));
        for arguments in [
            &["-s", url, "--token", token, "--creds", creds][..],
            &["-s", url, "--token", token, "--jwt", jwt, "--seed", seed],
            &["--context", "both"],
            &["--context", "both", "-s", url],
            &["--context", "creds", "--token", token],
            &["--context", "token", "--creds", creds],
        ] {
            let _done = server.back_up(arguments, &[]).expect_code(0);
        }
        let arguments = ["--context", "both", "--creds", "missing"];
        let stderr = server.back_up(&arguments, &[]).expect_code(2).stderr;
        assert!(
            stderr.contains("missing") && !stderr.contains("s3c"),
            "{stderr}"
        );
    }
}
