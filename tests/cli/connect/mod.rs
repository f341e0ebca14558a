//! Tests of logins, TLS and contexts of the `nats` CLI, with servers that require them.

mod announced;
mod container_engine;
mod contexts;
mod continuous;
mod denied;
mod leaf;
mod logins;
mod second_connection;
mod tls;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use lifeboat_harness::ServerRequest;
use lifeboat_wait::{Probe, until};
use nkeys::KeyPair;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair as TlsKey};
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Called, Lifeboat};

/// A server with a custom configuration.
struct Server {
    child: Child,
    url: String,
    directory: TempDir,
    lifeboat: Lifeboat,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _stopped = self.child.kill().and_then(|()| self.child.wait().map(drop));
    }
}

impl Server {
    /// Starts a server with additional configuration.
    async fn start(directory: TempDir, configuration: &str) -> Self {
        Self::start_in_domain(directory, "", configuration).await
    }

    async fn start_in_domain(directory: TempDir, domain: &str, configuration: &str) -> Self {
        let binary = ServerRequest::from_env().unwrap().locate().unwrap();
        let root = directory.path();
        let text = format!(
            "listen: \"127.0.0.1:-1\"\nports_file_dir: {root:?}\njetstream: {{ store_dir: {:?}, domain: {domain:?} }}\n{configuration}\n",
            root.join("store")
        );
        fs::write(root.join("server.conf"), text).unwrap();
        let child = Command::new(&binary.path)
            .arg("-c")
            .arg(root.join("server.conf"))
            .stdout(Stdio::null())
            .stderr(fs::File::create(root.join("server.log")).unwrap())
            .spawn()
            .unwrap();
        let mut server = Self {
            child,
            url: String::new(),
            directory,
            lifeboat: Lifeboat::new(),
        };
        server.url = until(Duration::from_secs(20), || async {
            match server.ports()["nats"][0].as_str() {
                Some(url) => Probe::Ready(url.to_owned()),
                None => Probe::Pending(
                    fs::read_to_string(server.directory.path().join("server.log"))
                        .unwrap_or_default(),
                ),
            }
        })
        .await
        .unwrap();
        server
    }

    /// Returns the addresses of the server, or null until it has written them.
    fn ports(&self) -> Value {
        let entries = fs::read_dir(self.directory.path()).unwrap().flatten();
        let mut paths = entries.map(|entry| entry.path());
        let path = paths.find(|path| path.extension().is_some_and(|name| name == "ports"));
        path.and_then(|path| serde_json::from_slice(&fs::read(path).ok()?).ok())
            .unwrap_or_default()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Backs up the account, which may be empty, as an example of a command that connects.
    fn back_up(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Called {
        let target = tempfile::tempdir().unwrap();
        let target = target.path().join("account");
        let backup = ["backup", "account", target.to_str().unwrap()];
        let all = [&backup[..], &["--allow", "no-streams"], arguments].concat();
        let mut command = self.lifeboat.command(&all);
        command.envs(environment.iter().copied());
        command.output().unwrap().into()
    }

    fn write_context(&self, name: &str, context: &Value) {
        let directory = self.lifeboat.home.path().join(".config/nats/context");
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join(format!("{name}.json")), context.to_string()).unwrap();
    }

    fn select_context(&self, name: &str) {
        let directory = self.lifeboat.home.path().join(".config/nats");
        fs::write(directory.join("context.txt"), name).unwrap();
    }
}

#[tokio::test]
async fn accepts_a_token() {
    let configuration = "authorization { token: \"s3cret\" }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    let url = ["--server", &server.url];
    let called = server.back_up(&url, &[]).expect_code(14);
    assert!(
        called.stderr.contains("authorization violation"),
        "{}",
        called.stderr
    );
    let back_up = |login: &[&str]| server.back_up(&[&url, login].concat(), &[]);
    let _done = back_up(&["--token", "s3cret"]).expect_code(0);
    // The `nats` CLI also accepts a token as the user.
    let _done = back_up(&["--user", "s3cret"]).expect_code(0);
    let called = back_up(&["--token", "wrong"]).expect_code(14);
    assert!(!called.stderr.contains("wrong"), "{}", called.stderr);
    let called = back_up(&["--user", "me", "--password", "pw", "--nkey", "/x"]).expect_code(2);
    assert!(called.stderr.contains("one of"), "{}", called.stderr);
    let environment = [("NATS_URL", &*server.url), ("NATS_TOKEN", "s3cret")];
    let _done = server.back_up(&[], &environment).expect_code(0);
}

#[tokio::test]
async fn accepts_an_nkey() {
    let key = KeyPair::new_user();
    let configuration = format!(
        "authorization {{ users = [ {{ nkey: {} }} ] }}",
        key.public_key()
    );
    let server = Server::start(tempfile::tempdir().unwrap(), &configuration).await;
    let seed = server.path("user.nk");
    fs::write(&seed, format!("{}\n", key.seed().unwrap())).unwrap();
    let arguments = ["--server", &server.url, "--nkey", seed.to_str().unwrap()];
    let _done = server.back_up(&arguments, &[]).expect_code(0);
    let arguments = ["--server", &server.url, "--nkey", "/no/such/file"];
    let called = server.back_up(&arguments, &[]).expect_code(2);
    assert!(called.stderr.contains("/no/such/file"), "{}", called.stderr);
}

#[tokio::test]
async fn reads_servers_and_logins_from_contexts() {
    let configuration = "authorization { users = [ { user: me, password: \"pw d\" } ] }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    server.write_context(
        "prod",
        &json!({ "description": "", "url": server.url, "user": "me", "password": "pw d" }),
    );
    server.write_context("other", &json!({ "url": "nats://127.0.0.1:1" }));
    let _done = server.back_up(&["--context", "prod"], &[]).expect_code(0);
    let _done = server
        .back_up(&[], &[("NATS_CONTEXT", "prod")])
        .expect_code(0);
    // The selected context is the default.
    server.select_context("prod");
    let _done = server.back_up(&[], &[]).expect_code(0);
    let _unreachable = server.back_up(&["--context", "other"], &[]).expect_code(14);
    // Options take precedence over the context.
    let arguments = [
        "--context",
        "other",
        "--server",
        &server.url,
        "--user",
        "me",
    ];
    let _done = server
        .back_up(&[&arguments[..], &["--password", "pw d"]].concat(), &[])
        .expect_code(0);
    let called = server.back_up(&["--context", "prd"], &[]).expect_code(2);
    assert!(
        called.stderr.contains("available contexts: other, prod"),
        "{}",
        called.stderr
    );
}

#[tokio::test]
async fn contexts_combine_with_options_as_in_the_nats_cli() {
    let configuration = "authorization { users = [ { user: me, password: pw } ] }";
    let server = Server::start(tempfile::tempdir().unwrap(), configuration).await;
    let context = json!({ "url": server.url, "user": "me", "token": null });
    server.write_context("prod", &context);
    let password = [("NATS_PASSWORD", "pw")];
    let _rejected = server.back_up(&["--context", "prod"], &[]).expect_code(14);
    let _done = server
        .back_up(&["--context", "prod"], &password)
        .expect_code(0);

    // Editors on Windows add a byte order mark.
    let file = server.lifeboat.home.path().join("local.json");
    fs::write(file, format!("\u{feff}{context}\r\n")).unwrap();
    for path in ["./local.json", "local.json"] {
        let _done = server
            .back_up(&["--context", path], &password)
            .expect_code(0);
    }
    server.select_context("\u{feff}prod\r\n");
    let _done = server.back_up(&[], &password).expect_code(0);

    let arguments = ["--no-context", "-s", &server.url, "--user", "me"];
    let environment = [password[0], ("NATS_CONTEXT", "missing")];
    let _done = server.back_up(&arguments, &environment).expect_code(0);
    let both = [&arguments[..], &["--context", "prod"]].concat();
    let called = server.back_up(&both, &environment).expect_code(2);
    assert!(called.stderr.contains("either"), "{}", called.stderr);
}

#[tokio::test]
async fn a_socks_proxy_is_named_as_unsupported() {
    let server = Server::start(tempfile::tempdir().unwrap(), "").await;
    for (proxy, is_named) in [(&*server.url, true), ("", false)] {
        let called = server.back_up(&["-s", &server.url], &[("NATS_SOCKS_PROXY", proxy)]);
        let stderr = called.expect_code(0).stderr;
        let note = "NATS_SOCKS_PROXY is not supported";
        assert_eq!(stderr.contains(note), is_named, "{stderr}");
    }
}

/// Writes a CA certificate, and certificates for a server and a client.
fn write_certificates(directory: &Path) {
    let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, TlsKey::generate().unwrap()).unwrap();
    fs::write(directory.join("ca.pem"), authority.pem()).unwrap();
    for name in ["server", "client"] {
        let key = TlsKey::generate().unwrap();
        let names = [String::from("localhost"), String::from("127.0.0.1")];
        let params = CertificateParams::new(names).unwrap();
        let certificate = params.signed_by(&key, &authority).unwrap();
        fs::write(directory.join(format!("{name}.pem")), certificate.pem()).unwrap();
        fs::write(directory.join(format!("{name}.key")), key.serialize_pem()).unwrap();
    }
}

#[rstest]
#[tokio::test]
async fn accepts_a_client_certificate(#[values(false, true)] handshake_first: bool) {
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let configuration = format!(
        "tls {{ cert_file: {:?}, key_file: {:?}, ca_file: {:?}, verify: true, handshake_first: {handshake_first} }}",
        path("server.pem"),
        path("server.key"),
        path("ca.pem"),
    );
    let (ca, cert, key) = (path("ca.pem"), path("client.pem"), path("client.key"));
    let server = Server::start(directory, &configuration).await;
    let mut arguments = vec!["--server", &server.url, "--tlsca", &ca];
    if handshake_first {
        arguments.push("--tlsfirst");
    }
    let _rejected = server.back_up(&arguments, &[]).expect_code(14);
    let with_certificate = [&arguments[..], &["--tlscert", &cert, "--tlskey", &key]].concat();
    let _done = server.back_up(&with_certificate, &[]).expect_code(0);
    server.write_context(
        "tls",
        &json!({ "url": server.url, "ca": ca, "cert": cert, "key": key, "tls_first": handshake_first }),
    );
    let _done = server.back_up(&["--context", "tls"], &[]).expect_code(0);
}
