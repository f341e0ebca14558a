//! Drills, labs and restore tests with the user's server configuration.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;

use lifeboat_drill::RestoreTest;
use lifeboat_harness::Cluster;
use serde_json::{Value, json};

use crate::support::context::TestContext;
use crate::support::{Called, Lifeboat, expect_valid};

/// A part of every secret.
const SECRET: &str = "sesame";

/// Has `ADDRESS` wherever a server listens or connects, and `DIRECTORY` wherever it reads or writes.
const PRODUCTION: &str = r#"
server_name: $POD_NAME_OF_PRODUCTION
listen: "ADDRESS"
http: "ADDRESS"
client_advertise: "ADDRESS"
log_file: "DIRECTORY/nats.log"
pid_file: "DIRECTORY/nats.pid"
ports_file_dir: "DIRECTORY"
remote_syslog: "tcp://ADDRESS"
trace: true
tls { cert_file: "DIRECTORY/cert.pem", key_file: "DIRECTORY/key.pem", verify_and_map: true }
ocsp { mode: always, url: "http://ADDRESS" }
operator: "DIRECTORY/operator.jwt"
resolver: "URL(http://ADDRESS/jwt/)"
account_resolver { type: full, dir: "DIRECTORY/jwt" }
authorization { token: sesame-token }
websocket { listen: "ADDRESS", no_tls: true }
mqtt { listen: "ADDRESS" }
cluster { name: prod, listen: "ADDRESS", routes: ["nats://route:sesame@ADDRESS"], compression: s2_fast }
gateway { name: prod, listen: "ADDRESS", gateways: [{ name: far, url: "nats://ADDRESS" }], connect_retries: 3 }
leafnodes {
  listen: "ADDRESS"
  reconnect: 1
  remotes: [{ url: "nats-leaf://leaf:sesame@ADDRESS", credentials: "DIRECTORY/leaf.creds" }]
}
include conf.d/store.conf
accounts {
  SHOP { jetstream { max_ack_pending: 50 }, users: [{ user: shop, password: $SHOP_PASSWORD }] }
  OTHER { users: [{ user: other, password: "sesame-other" }] }
}
"#;
const STORE: &str = r#"
max_payload: $PAYLOAD
jetstream {
  store_dir: "DIRECTORY/store", key: "sesame-key", cipher: aes, domain: hub
  limits { max_request_batch: 25 }
}"#;

fn write(lifeboat: &Lifeboat, name: &str, text: &str) {
    let path = lifeboat.home.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Returns a scenario that restores a stream. `clusters` has its tables for clusters.
fn scenario(clusters: &str) -> String {
    format!(
        r#"name = "own"
guarantee = "restore-r1"
about = "A stream is restored."
stream = [{{ name = "ORDERS", subjects = ["orders.>"], consumers = ["billing"] }}]
step = [
  {{ publish = {{ stream = "ORDERS", messages = 300 }} }},
  {{ backup = {{ stream = "ORDERS", as = "nightly" }} }},
  {{ delete_stream = {{ stream = "ORDERS" }} }},
  {{ restore = {{ backup = "nightly" }} }},
]
workload = {{ rate = 0 }}
expect = {{ lost = "nothing" }}
{clusters}
"#
    )
}

/// Runs the program with the variables of [`PRODUCTION`].
fn call(lifeboat: &Lifeboat, arguments: &[&str]) -> Called {
    let mut command = lifeboat.command(arguments);
    command.envs([("PAYLOAD", "2MB"), ("SHOP_PASSWORD", "sesame-shop")]);
    let called = Called::from(command.output().unwrap());
    let output = format!("{}{}", called.stdout, called.stderr);
    assert!(!output.contains(SECRET), "{output}");
    called
}

/// The address and the directory of a production system, which nothing may use.
struct Production {
    listener: TcpListener,
    address: String,
    directory: String,
}

impl Production {
    /// Writes the configuration to the directory `deploy`.
    fn new(lifeboat: &Lifeboat) -> Self {
        // Clients of other tests can reconnect to a port of the usual address. Only Linux has the other one.
        let listener =
            TcpListener::bind("127.0.0.41:0").or_else(|_| TcpListener::bind("127.0.0.1:0"));
        let listener = listener.unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let directory = format!("{}/of-production", lifeboat.home.path().display());
        for (name, text) in [("nats.conf", PRODUCTION), ("conf.d/store.conf", STORE)] {
            let text = text
                .replace("ADDRESS", &address)
                .replace("DIRECTORY", &directory);
            write(lifeboat, &format!("deploy/{name}"), &text);
        }
        Self {
            listener,
            address,
            directory,
        }
    }

    /// A server that listened on the address, or read a file in the directory, would not have started.
    fn expect_untouched(&self, artifacts: &Path) {
        let accepted = self.listener.accept().map(drop);
        assert_eq!(accepted.unwrap_err().kind(), ErrorKind::WouldBlock);
        assert!(!Path::new(&self.directory).exists());
        let files = glob::glob(&format!("{}/**/*.*", artifacts.display())).unwrap();
        let files: Vec<_> = files
            .map(Result::unwrap)
            .filter(|path| path.is_file())
            .collect();
        assert!(files.iter().any(|path| path.ends_with("server.conf")));
        for path in files {
            let text = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            for part in [SECRET, &self.address, &self.directory] {
                assert!(!text.contains(part), "{} has {part}", path.display());
            }
        }
    }
}

/// Runs a drill that has to pass. Returns its output, and the directory of its artifacts.
fn pass(lifeboat: &Lifeboat, options: &[&str]) -> (String, String) {
    let run = ["drill", "run", "deploy/own.toml", "--json", "--no-progress"];
    let called = call(lifeboat, &[&run, options].concat()).expect_code(0);
    let artifacts = called.json()["runs"][0]["artifacts"]
        .as_str()
        .unwrap()
        .to_owned();
    let artifacts = lifeboat.home.path().join(artifacts);
    (called.stderr, artifacts.display().to_string())
}

/// Runs a drill with the production file.
pub(crate) fn drill_with_production_file(options: &[&str]) {
    let lifeboat = Lifeboat::new();
    let production = Production::new(&lifeboat);
    write(
        &lifeboat,
        "deploy/own.toml",
        &scenario("[cluster]\nconfig = \"nats.conf\""),
    );
    let checked = call(&lifeboat, &["drill", "check", "deploy/own.toml"]).expect_code(0);
    let (output, artifacts) = pass(&lifeboat, options);
    let log = fs::read_to_string(format!("{artifacts}/nodes/n1/server.log")).unwrap();
    assert!(log.contains("AES-GCM") && log.contains("hub"), "{log}");
    // Reports need only the artifacts.
    fs::remove_dir_all(lifeboat.home.path().join("deploy")).unwrap();
    let page = format!("{artifacts}/page.html");
    let _called = call(&lifeboat, &["report", &artifacts, "--output", &page]).expect_code(0);
    for text in [checked.stdout, output, fs::read_to_string(page).unwrap()] {
        for expected in [
            "nats.conf: used: accounts.SHOP.jetstream.max_ack_pending, cluster.compression, jetstream.cipher, \
             jetstream.domain, jetstream.limits.max_request_batch, max_payload",
            "nats.conf: replaced: accounts.SHOP.users, authorization, client_advertise, cluster.listen, ",
            "jetstream.key, jetstream.store_dir, leafnodes.listen, leafnodes.remotes, listen, ",
            "nats.conf: not used: accounts.OTHER, gateway.connect_retries, leafnodes.reconnect, mqtt, remote_syslog, \
             trace, websocket",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
    }
    production.expect_untouched(Path::new(&artifacts));
}

#[test]
#[ignore = "slow"]
fn drill_uses_limits_but_no_address_path_or_secret() {
    drill_with_production_file(&[]);
}

#[test]
#[ignore = "slow"]
fn recovery_cluster_has_its_own_file_and_scenario_fields_take_precedence() {
    let lifeboat = Lifeboat::new();
    let production = Production::new(&lifeboat);
    write(
        &lifeboat,
        "deploy/standby.conf",
        "jetstream { domain: far, sync: 5s, max_file: 3GB }",
    );
    let text = r#"name = "own"
guarantee = "restore-r1"
about = "A standby takes over."
cluster = { nodes = 1, config = "nats.conf", account = "SHOP", encrypted = false }
recovery_cluster = { nodes = 1, config = "standby.conf", sync_interval = "7s" }
stream = [{ name = "ORDERS", subjects = ["orders.>"], standby = true }]
step = [
  { publish = { stream = "ORDERS", messages = 200 } },
  { kill_all = {} },
  { fail_over = {} },
  { promote = { mirror = "ORDERS" } },
]
expect = { lost = "after-backup" }
"#;
    write(&lifeboat, "deploy/own.toml", text);
    let (output, artifacts) = pass(&lifeboat, &[]);
    for expected in [
        "jetstream.limits.max_request_batch, leafnodes.reconnect, max_payload",
        "recovery cluster: standby.conf: replaced: jetstream.domain, jetstream.sync_interval",
    ] {
        assert!(output.contains(expected), "{expected}\n{output}");
    }
    let read = |name: &str| fs::read_to_string(format!("{artifacts}/nodes/{name}")).unwrap();
    assert!(!read("n1/server.log").contains("Encryption"));
    assert!(read("r1/server.log").contains("3.00 GB"));
    assert!(read("r1/server.conf").contains("sync_interval: \"7s\""));
    assert!(!read("r1/server.conf").contains("5s"));
    production.expect_untouched(Path::new(&artifacts));
}

#[test]
#[ignore = "slow"]
fn invalid_file_is_a_usage_error_before_anything_starts() {
    let lifeboat = Lifeboat::new();
    write(
        &lifeboat,
        "own.toml",
        &scenario("[cluster]\nconfig = \"nats.conf\""),
    );
    for (text, expected) in [
        (None, "nats.conf: No such file"),
        (
            Some("port: 1\nmax_paylod: sesame"),
            "nats.conf:2: `max_paylod`: unknown field",
        ),
        (
            Some("jetstream {\n key: \"sesame\" x\n}"),
            "Parse error on line 2",
        ),
        (Some("max_pending: $NOT_SET"), "`$NOT_SET` is not set"),
        (Some("max_payload: 1000"), "lower `size` in [workload]"),
    ] {
        text.inspect(|text| write(&lifeboat, "nats.conf", text));
        for command in [["drill", "check"], ["drill", "run"]] {
            let called = call(&lifeboat, &[&command[..], &["own.toml"]].concat()).expect_code(2);
            assert!(called.stderr.contains(expected), "{}", called.stderr);
        }
    }
    assert!(!lifeboat.home.path().join("lifeboat-runs").exists());
    assert_eq!(lifeboat.leftovers(), [""; 0]);
}

#[test]
fn digest_of_a_drill_follows_the_settings_that_are_used() {
    let lifeboat = Lifeboat::new();
    write(
        &lifeboat,
        "own.toml",
        &scenario("[cluster]\nconfig = \"nats.conf\""),
    );
    let digest = |text: &str| {
        write(&lifeboat, "nats.conf", text);
        let called = call(&lifeboat, &["drill", "list", "own.toml", "--json"]);
        called.expect_code(0).json()[0]["digest"]
            .as_str()
            .unwrap()
            .to_owned()
    };
    let first = digest("max_payload: 2MB\nport: 1");
    assert_eq!(
        first,
        digest("\u{feff}# Limits\r\nport: 2\r\nmax_payload = 2048KB\r\n")
    );
    assert_ne!(first, digest("max_payload: 3MB\nport: 1"));
}

/// The file is the output of version 2.14.2 of the official chart.
#[test]
fn lab_starts_with_the_file_of_the_helm_chart() {
    let lifeboat = Lifeboat::new();
    write(
        &lifeboat,
        "nats.conf",
        include_str!("../fixtures/helm.conf"),
    );
    write(
        &lifeboat,
        "auth.conf",
        "accounts { A { jetstream { max_streams: 1 } }, B { jetstream: on } }",
    );
    let up = ["lab", "up", "--nodes", "1", "--server-config", "nats.conf"];
    let called = call(&lifeboat, &up).expect_code(2);
    assert!(
        called.stderr.contains("choose one of A, B"),
        "{}",
        called.stderr
    );
    let options = ["--server-account", "A", "--stream", "ORDERS"];
    let called = call(&lifeboat, &[&up[..], &options].concat()).expect_code(0);
    let history = call(&lifeboat, &["lab", "history"]);
    let down = call(&lifeboat, &["lab", "down", "--json"]);
    let used = "used: accounts.A.jetstream.max_streams, jetstream.max_file_store, jetstream.max_memory_store, \
                lame_duck_duration, lame_duck_grace_period, max_payload";
    assert!(called.stderr.contains(used), "{}", called.stderr);
    assert!(
        history.stdout.contains("nats.conf\"\naccount = \"A\""),
        "{}",
        history.stdout
    );
    let artifacts = down.json()["runs"][0]["artifacts"]
        .as_str()
        .unwrap()
        .to_owned();
    let log = lifeboat
        .home
        .path()
        .join(artifacts)
        .join("nodes/n1/server.log");
    assert!(fs::read_to_string(log).unwrap().contains("10.00 GB"));
}

#[tokio::test]
async fn restore_test_fails_until_the_store_limit_is_large_enough() {
    let context = TestContext::start(1).await;
    context
        .create_stream("ORDERS", 1, &json!({ "max_bytes": 200 << 20 }))
        .await;
    context.publish_bulk("ORDERS", 5, 100).await;
    let backup = context.path("backup");
    let _called = context.call_backup("ORDERS", &backup).expect_code(0);
    let lifeboat = Lifeboat::new();
    let test = |text: &str, code| -> Value {
        write(&lifeboat, "nats.conf", text);
        let test = ["restore", "test", backup.to_str().unwrap()];
        let options = ["--server-config", "nats.conf", "--json", "--no-progress"];
        let result = call(&lifeboat, &[&test[..], &options].concat())
            .expect_code(code)
            .json();
        expect_valid("restore-test", &result);
        result
    };
    for too_small in [
        "jetstream { max_file_store: 100MB }",
        "accounts { SHOP { jetstream { max_file: 100MB } } }",
    ] {
        let failed = test(too_small, 10);
        let mut checks = failed["streams"][0]["checks"].as_array().unwrap().iter();
        let check = checks.find(|check| check["result"] == "fail").unwrap();
        assert_eq!(check["name"], "restored", "{check}");
    }
    let passed = test("port: 4222\njetstream { max_file_store: 1GB }", 0);
    assert_eq!(
        passed["server_config"]["used"],
        json!(["jetstream.max_file_store"])
    );
    assert_eq!(passed["server_config"]["replaced"], json!(["port"]));
}

#[tokio::test]
#[ignore = "slow"]
async fn unique_tag_of_a_file_does_not_hinder_an_embedded_restore_test() {
    let context = TestContext::launch(Cluster::builder().tags(["az:1"])).await;
    let placed = json!({ "placement": { "tags": ["az:1"] } });
    context.create_stream("PLACED", 1, &placed).await;
    context.create_stream("SPREAD", 3, &json!({})).await;
    let (backup, file) = (context.path("account"), context.path("nats.conf"));
    let arguments = ["backup", "account", backup.to_str().unwrap()];
    let _called = context.call(&arguments).expect_code(0);
    let test = RestoreTest::of(backup).server_config(&file);
    let test = test.artifacts(context.path("runs"));
    fs::write(&file, "jetstream { unique_tags: \"az:\" }").unwrap();
    let error = test.clone().run().await.unwrap_err().to_string();
    assert!(error.contains("unknown field"), "{error}");
    fs::write(&file, "jetstream { unique_tag: \"az:\" }").unwrap();
    test.run().await.unwrap().ensure_passed().unwrap();
}
