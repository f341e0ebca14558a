//! A continuous backup outlives its credentials, says why it adds no point, and gives up when it is told to.

use std::fs::{self, File};
use std::process::{Child, Stdio};
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use nkeys::KeyPair;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::Server;

const TIMEOUT: Duration = Duration::from_secs(60);

struct Writer(Child);

impl Drop for Writer {
    fn drop(&mut self) {
        let _stopped = self.0.kill().and_then(|()| self.0.wait().map(drop));
    }
}

impl Server {
    fn start_writer(&self, options: &[&str]) -> Writer {
        let backup = [
            "backup",
            "account",
            "--repo=r",
            "--every=200ms",
            "-s",
            &self.url,
        ];
        let mut command = self.lifeboat.command(&[&backup, options].concat());
        let log = File::create(self.path("writer.log")).unwrap();
        Writer(command.stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }

    /// Returns what follows a text in a line of the writer's log.
    async fn wait_logged(&self, text: &str) -> String {
        let logged = until(TIMEOUT, || async {
            let log = fs::read_to_string(self.path("writer.log")).unwrap();
            match log
                .split_once(text)
                .and_then(|(_, rest)| rest.split_once('\n'))
            {
                Some((rest, _)) => Probe::Ready(rest.to_owned()),
                None => Probe::Pending(log),
            }
        });
        logged.await.unwrap()
    }
}

async fn wait_response(address: &str, path: &str, parts: &[&str]) {
    let responded = until(TIMEOUT, || async {
        let (mut socket, mut response) =
            (TcpStream::connect(address).await.unwrap(), String::new());
        let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n");
        socket.write_all(request.as_bytes()).await.unwrap();
        socket.read_to_string(&mut response).await.unwrap();
        match parts.iter().all(|part| response.contains(part)) {
            true => Probe::Ready(()),
            false => Probe::Pending(response),
        }
    });
    responded.await.unwrap();
}

#[tokio::test]
#[ignore = "slow"]
async fn rotated_credentials_are_read_again() {
    let (old, new) = (KeyPair::new_user(), KeyPair::new_user());
    let users = format!(
        "authorization {{ users: [{{ nkey: {} }}] }}",
        old.public_key()
    );
    let server = Server::start(tempfile::tempdir().unwrap(), &users).await;
    let (key, config) = (server.path("key"), server.path("server.conf"));
    fs::write(&key, old.seed().unwrap()).unwrap();
    let _writer = server.start_writer(&["--listen=0", "--nkey", key.to_str().unwrap()]);
    let address = server.wait_logged("at http://").await;
    assert!(address.starts_with("127.0.0.1:"));
    // A client that sends nothing holds up no other.
    let _silent = TcpStream::connect(&address).await.unwrap();
    wait_response(&address, "/health", &["200 OK"]).await;

    let rotated = fs::read_to_string(&config)
        .unwrap()
        .replace(&old.public_key(), &new.public_key());
    fs::write(&config, rotated).unwrap();
    kill_process(Pid::from_child(&server.child), Signal::HUP).unwrap();
    wait_response(&address, "/health", &["503", "authorization violation"]).await;
    fs::write(&key, new.seed().unwrap()).unwrap();
    wait_response(&address, "/health", &["200 OK"]).await;
    wait_response(
        &address,
        "/metrics",
        &["lifeboat_repository_point{", "# EOF"],
    )
    .await;
    let log = fs::read_to_string(server.path("server.log")).unwrap();
    assert!(log.matches("authentication error").count() < 40, "{log}");
}

#[tokio::test]
#[ignore = "slow"]
async fn it_prunes_as_it_goes_and_gives_up_without_a_server() {
    let mut server = Server::start(tempfile::tempdir().unwrap(), "").await;
    let client = async_nats::connect(&server.url).await.unwrap();
    let config = json!({ "name": "ORDERS", "subjects": ["orders"] }).to_string();
    client
        .request("$JS.API.STREAM.CREATE.ORDERS", config.into())
        .await
        .unwrap();
    let mut writer = server.start_writer(&["--keep=1s", "--give-up-after=3s"]);
    let pruned = until(TIMEOUT, || async {
        client.request("orders", "1".into()).await.unwrap();
        let listed = server
            .lifeboat
            .call(&["repo", "list", "--repo=r", "--json"]);
        let listed: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap_or_default();
        match listed["numbers"][0][0].as_u64() {
            Some(2..) => Probe::Ready(()),
            _ => Probe::Pending(listed.to_string()),
        }
    });
    pruned.await.unwrap();
    server.child.kill().unwrap();
    let reason = server.wait_logged("giving up after 3s").await;
    assert!(reason.contains("cannot connect"), "{reason}");
    assert_eq!(writer.0.wait().unwrap().code(), Some(14));
    let _sound = server
        .lifeboat
        .call(&["repo", "verify", "--repo=r"])
        .expect_code(0);
}
