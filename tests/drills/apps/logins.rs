//! Applications that log in as they do in production.

use std::fs;

use async_nats::ConnectOptions;
use lifeboat_wait::pause_for;
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::Lifeboat;

const SECRET: &str = "never-printed";
/// The variable that makes a test run the application with async-nats, and selects its login.
const SIGNED_LOGIN: &str = "SIGNED_LOGIN";

/// The command of an application with these options of nats-py. They are in a file, because artifacts have the command.
fn python(lifeboat: &Lifeboat, name: &str, options: &Value) -> String {
    lifeboat.scenario(name, &options.to_string());
    format!("python3 -m lifeboat_tests.apps.login \"$(cat {name})\"")
}

/// Runs applications, each with its name, command and other fields, through a crash of their server.
#[track_caller]
fn run(lifeboat: &Lifeboat, apps: &[(&str, String, &str)], code: i32) -> Value {
    let tables = apps.iter().map(|(name, command, fields)| {
        format!(
            "[[app]]\nname = '{name}'\ncommand = {}\n{fields}",
            json!(command)
        )
    });
    let waits = apps
        .iter()
        .map(|(name, ..)| format!("{{ wait_app = {{ app = '{name}', published = 3 }} }},"));
    let text = format!(
        "name = 'login'\nguarantee = 'own'\nabout = 'Logins.'\ncluster = {{ nodes = 1 }}\nworkload = {{ rate = 0 }}\n\
         stream = [{{ name = 'ORDERS', subjects = ['orders.>'] }}]\nexpect = {{ lost = 'nothing', min_acknowledged = 1 }}\n\
         step = [{} {{ kill_all = {{}} }}, {{ start_all = {{}} }}]\n{}",
        Vec::from_iter(waits).concat(),
        Vec::from_iter(tables).join("\n")
    );
    let file = lifeboat.scenario("login.toml", &text);
    let called = lifeboat.call(&["drill", "run", &file, "--json", "--no-progress"]);
    let called = called.expect_code(code);
    let run = called.json()["runs"][0].take();
    let artifacts = lifeboat
        .home
        .path()
        .join(run["artifacts"].as_str().unwrap());
    let files = glob::glob(artifacts.join("**/*").to_str().unwrap()).unwrap();
    let files = files.filter_map(|path| fs::read_to_string(path.unwrap()).ok());
    for text in files.chain([called.stdout, called.stderr]) {
        assert!(!text.contains(SECRET) && !text.contains("PRIVATE KEY"));
    }
    run
}

/// Publishes with a login that signs the nonce of the server.
#[tokio::main(flavor = "current_thread")]
async fn publish_signed(login: &str) {
    let seed = nkeys::KeyPair::new_user().seed().unwrap();
    let options = match login {
        "nkey" => ConnectOptions::with_nkey(seed),
        _ => {
            let block = |name: &str, text: &str| {
                format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n")
            };
            let file = block("NATS USER JWT", SECRET) + &block("USER NKEY SEED", &seed);
            ConnectOptions::with_credentials(&file).unwrap()
        }
    };
    let client = options
        .connect(std::env::var("NATS_URL").unwrap())
        .await
        .unwrap();
    assert!(!client.server_info().nonce.is_empty());
    let request = || async_nats::Request::new().timeout(Some(std::time::Duration::from_secs(1)));
    loop {
        let _stored = client.send_request("orders.new", request()).await;
        pause_for(std::time::Duration::from_millis(10)).await;
    }
}

/// Only Linux shows who owns a socket.
const OWN_USER: &str = match cfg!(target_os = "linux") {
    true => "",
    false => "allow_other_users = true",
};

#[test]
fn every_kind_of_login_is_accepted() {
    if let Ok(login) = std::env::var(SIGNED_LOGIN) {
        return publish_signed(&login);
    }
    let lifeboat = Lifeboat::new();
    let program = std::env::current_exe().unwrap();
    let test = "drills::apps::logins::every_kind_of_login_is_accepted";
    let rust = shlex::try_join([program.to_str().unwrap(), "--exact", test]).unwrap();
    let signed = |name| (name, format!("{SIGNED_LOGIN}={name} {rust}"), OWN_USER);
    let plain = |name, options| (name, python(&lifeboat, name, &options), OWN_USER);
    let apps = [
        plain("user", json!({ "user": "shop", "password": SECRET })),
        plain("token", json!({ "token": SECRET })),
        plain("none", json!({})),
        signed("nkey"),
        signed("credentials"),
    ];
    let run = run(&lifeboat, &apps, 0);
    assert_eq!(run["apps"].as_array().unwrap().len(), apps.len());
}

#[test]
fn tls_ends_at_the_addresses_of_the_application() {
    let lifeboat = Lifeboat::new();
    let own = rcgen::generate_simple_self_signed([String::from("localhost")]).unwrap();
    lifeboat.scenario("own.pem", &own.cert.pem());
    lifeboat.scenario("own.key", &own.signing_key.serialize_pem());
    let fields = [
        "tls = true",
        "tls_first = true",
        "tls_certificate = 'own.pem'\ntls_key = 'own.key'",
    ]
    .map(|fields| format!("{fields}\n{OWN_USER}"));
    let app = |name, options| python(&lifeboat, name, &options);
    let first = json!({ "tls": "$NATS_CA", "tls_handshake_first": true });
    let apps = [
        (
            "new",
            app("new", json!({ "tls": "$NATS_CA", "token": SECRET })),
            &*fields[0],
        ),
        ("first", app("first", first), &fields[1]),
        ("own", app("own", json!({ "tls": "own.pem" })), &fields[2]),
    ];
    run(&lifeboat, &apps, 0);
}

#[rstest]
#[case::untrusted(json!({ "tls": "" }), "tls = true", "that it trusts the CA in $NATS_CA")]
#[case::tls_not_set(json!({ "tls": "", "tls_handshake_first": true }), "", "it began a TLS handshake; set `tls")]
#[case::no_file(json!({}), "tls_certificate = 'a.pem'\ntls_key = 'a.key'", "`tls_certificate`: cannot read")]
#[case::no_pem(json!({}), "tls_certificate = 'shop'\ntls_key = 'shop'", "expected a certificate as PEM")]
fn a_failed_login_names_its_cause(
    #[case] mut options: Value,
    #[case] fields: &str,
    #[case] cause: &str,
) {
    let lifeboat = Lifeboat::new();
    options["allow_reconnect"] = json!(false);
    let command = python(&lifeboat, "shop", &options);
    let run = run(&lifeboat, &[("shop", command, fields)], 11);
    assert!(run["findings"].to_string().contains(cause), "{run}");
}

mod needs_root {
    use super::*;

    #[test]
    #[ignore = "needs root on Linux, to run a client as another user"]
    fn other_users_need_the_password_or_a_permission() {
        let client = "import os, socket\n\
        port = int(os.environ['NATS_URL'].split(':')[-1])\n\
        os.setuid(65534)\n\
        server = socket.socket()\n\
        server.connect((b'127.0.0.1', port))\n\
        server.sendall(b'CONNECT {\"verbose\":false}\\r\\nPING\\r\\n')\n\
        lines = server.makefile('rb')\n\
        print([lines.readline(), lines.readline()][1])";
        for (fields, expected) in [
            (
                "",
                ["Authorization Violation", "set `allow_other_users = true`"],
            ),
            ("allow_other_users = true", ["PONG", "app-exited"]),
        ] {
            let lifeboat = Lifeboat::new();
            lifeboat.scenario("client.py", client);
            let apps = [("shop", String::from("python3 client.py"), fields)];
            let run = run(&lifeboat, &apps, if fields.is_empty() { 11 } else { 10 });
            let findings = run["findings"].to_string();
            assert!(expected.iter().all(|text| findings.contains(text)), "{run}");
        }
    }
}
