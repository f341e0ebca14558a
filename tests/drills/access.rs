//! The users, permissions and TLS of production apply to commands and applications.

use std::fs;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use nkeys::KeyPair;
use rstest::rstest;
use serde_json::{Value, json};

use super::run;
use crate::support::Lifeboat;

const SAVE: &str = r#"lifeboat backup account "$(mktemp -d "$LIFEBOAT_WORK/XXXXXX")/b""#;
const USERS: &str = r#"
accounts {
  SHOP { jetstream: enabled, users: [
    { user: app, password: $UNSET_PASSWORD, permissions { publish { deny: "$JS.API.STREAM.SNAPSHOT.>" } } }
    { user: backup, password: production-secret, permissions { subscribe: ["_INBOX.>", "_MINE.>"] } }
  ] }
  WEB { users: [{ user: web, password: production-secret }] }
}
"#;

/// Writes a drill whose only command is a script. `save` in the script takes a backup.
fn drill(lifeboat: &Lifeboat, lines: &str, fields: &str, script: &str) -> String {
    lifeboat.scenario(
        "script.sh",
        &format!("set -e\nsave() {{ {SAVE} \"$@\"; }}\n{script}\n"),
    );
    let text = format!(
        r#"name = "ours"
        about = "Our script connects."
        cluster.nodes = 1
        {lines}
        workload = {{ rate = 0 }}
        stream = [{{ name = "ORDERS", subjects = ["orders"] }}]
        step = [{{ publish = {{ stream = "ORDERS", messages = 100 }} }}, {{ exec = {{ command = "sh script.sh", backup = "b"{fields} }} }}]
        expect = {{ lost = "nothing" }}"#
    );
    lifeboat.scenario("ours.toml", &text)
}

fn run_with_users(tls: &str, lines: &str, fields: &str, script: &str, code: i32) -> Value {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("nats.conf", &format!("{USERS}{tls}"));
    let lines = format!("cluster.config = 'nats.conf'\n{lines}");
    let run = run(&lifeboat, &drill(&lifeboat, &lines, fields, script), code);
    assert!(!run.to_string().contains("production-secret"), "{run}");
    run
}

#[track_caller]
fn expect_text(part: &Value, text: &str) {
    assert!(part.to_string().contains(text), "{text} is not in {part}");
}

#[rstest]
#[case::step("", ", user = 'app'", "save")]
#[case::context("contexts.prod.user = 'app'", "", "save --context prod")]
#[case::options(
    "",
    "",
    r#"save -s "$NATS_URL" --user app --password production-secret"#
)]
#[case::without_the_password("", "", "save --user=app")]
#[case::variables("", "", "export NATS_USER=app; save")]
fn a_missing_permission_is_named(#[case] lines: &str, #[case] fields: &str, #[case] script: &str) {
    let run = run_with_users("", lines, fields, script, 10);
    expect_text(
        &run["cause"]["reasons"][0],
        "user app lacks the permission to publish to $JS.API.STREAM.SNAPSHOT.ORDERS",
    );
}

#[rstest]
#[case("save --user admin --password production-secret", "has no user admin")]
#[case(
    "save --user web --password production-secret",
    "belongs to account WEB"
)]
#[case("save --user production-secret", "without the login of a user")]
#[case(
    "save --user backup --inbox-prefix _OTHER --timeout 1s",
    "to subscribe to _OTHER."
)]
fn a_login_fails_as_in_production(#[case] script: &str, #[case] reason: &str) {
    expect_text(
        &run_with_users("", "", "", script, 10)["cause"]["reasons"],
        reason,
    );
}

#[test]
fn the_drills_own_user_is_inconclusive() {
    expect_text(
        &run_with_users("", "", "", "save; save --password production-secret", 11)["findings"],
        "permissions were not checked",
    );
    let context = "contexts.prod = { user = 'backup', inbox_prefix = '_MINE' }";
    assert_eq!(
        run_with_users("", context, "", "save --context prod", 0)["findings"],
        json!([])
    );
}

#[test]
fn an_application_has_the_permissions_of_its_user() {
    let app = format!(
        "app = [{{ name = 'shop', user = 'app', command = '{SAVE}; touch tried; sleep 600', within = '5s' }}]"
    );
    let run = run_with_users("", &app, "", "until [ -e tried ]; do sleep 0.1; done", 11);
    expect_text(
        &run["findings"],
        "app shop: its user may not publish to $JS.API.STREAM.SNAPSHOT.ORDERS",
    );
}

#[rstest]
fn scripts_keep_their_options_for_tls(
    #[values(
        "",
        "tls { cert_file: a, key_file: b }",
        "tls { verify: true, handshake_first: true }"
    )]
    tls: &str,
) {
    let script = "save
        save --user backup --tlsca /etc/prod/ca.pem --tlscert=c.pem --tlskey c.key --tlsfirst
        export NATS_CA=ca.pem NATS_CERT=c.pem NATS_KEY=c.key; save --user backup";
    let run = run_with_users(
        tls,
        "cluster.explicit_tls = true",
        ", user = 'backup'",
        script,
        0,
    );
    expect_text(
        &run["findings"],
        "/etc/prod/ca.pem does not exist on this machine",
    );
}

#[rstest]
#[case("save --user backup", "UnknownCA")]
#[case("save --user backup --tlsca ca.pem", "no certificates")]
#[case(r#"bash -c 'exec 3<>/dev/tcp/127.0.0.1/${NATS_URL##*:}; echo "CONNECT {}" >&3; cat <&3'; false"#, "without TLS")]
fn tls_is_required(#[case] script: &str, #[case] reason: &str) {
    let run = run_with_users(
        "tls { verify: true }",
        "cluster.explicit_tls = true",
        "",
        script,
        10,
    );
    expect_text(&run["cause"]["reasons"], reason);
}

/// Writes a credentials file whose user may not publish to a subject.
fn write_credentials(lifeboat: &Lifeboat, file: &str, denied: &str) {
    let rules = json!({ "pub": { "allow": [">"], "deny": [denied] }, "sub": {}, "resp": { "max": 1, "ttl": 0 } });
    write_jwt(lifeboat, file, json!({ "nats": rules }));
}

fn write_jwt(lifeboat: &Lifeboat, file: &str, mut claims: Value) {
    let (account, user) = (KeyPair::new_account(), KeyPair::new_user());
    claims["iss"] = account.public_key().into();
    claims["sub"] = user.public_key().into();
    claims["name"] = "nightly".into();
    let jwt = [json!({ "typ": "JWT" }), claims, json!("signature")]
        .map(|part| BASE64.encode(part.to_string()))
        .join(".");
    let block = |name, text| format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n\n");
    let text = [
        block("NATS USER JWT", jwt),
        block("USER NKEY SEED", user.seed().unwrap()),
    ]
    .concat();
    fs::write(lifeboat.home.path().join(file), text).unwrap();
}

#[rstest]
#[case::allowed("", "save --creds good.creds", 0, r#""findings":[]"#)]
#[case::found_in_the_script(
    "",
    r#"HERE=.; save --creds "$HERE/bad.creds""#,
    10,
    "user bad lacks the permission"
)]
#[case::absent(
    "cluster.credentials = ['bad.creds']",
    "export NATS_CREDS=/etc/prod/bad.creds; save",
    10,
    "user bad lacks the permission"
)]
#[case::hidden(
    "",
    r#"NAME=bad; save --creds "$NAME.creds""#,
    11,
    "the permissions of user nightly were not applied"
)]
fn the_permissions_of_a_jwt_apply(
    #[case] lines: &str,
    #[case] script: &str,
    #[case] code: i32,
    #[case] text: &str,
) {
    let lifeboat = Lifeboat::new();
    write_credentials(&lifeboat, "good.creds", "orders");
    write_credentials(&lifeboat, "bad.creds", "$JS.API.STREAM.SNAPSHOT.>");
    expect_text(
        &run(&lifeboat, &drill(&lifeboat, lines, "", script), code),
        text,
    );
}

#[rstest]
#[case::expired(json!({ "exp": 1 }), "has expired")]
#[case::only_websockets(json!({ "nats": { "allowed_connection_types": ["WEBSOCKET"] } }), "lacks STANDARD")]
fn a_jwt_that_production_refuses_is_refused(
    #[case] claims: Value,
    #[case] reason: &str,
    #[values(("", "save --creds old.creds"), (", user = 'old'", "save"))] call: (&str, &str),
) {
    let (lifeboat, (fields, script)) = (Lifeboat::new(), call);
    write_jwt(&lifeboat, "old.creds", claims);
    let scenario = drill(
        &lifeboat,
        "cluster.credentials = ['old.creds']",
        fields,
        script,
    );
    expect_text(&run(&lifeboat, &scenario, 10)["cause"]["reasons"], reason);
}

#[rstest]
#[case::no_users("max_payload: 1MB", "", 0)]
#[case::users(USERS, "", 10)]
#[case::fallback_of_the_handshake(
    "tls { handshake_first: '2s' }",
    r#"save --tlsfirst; exec 3<>/dev/tcp/127.0.0.1/${NATS_URL##*:}; read -t 5 -r line <&3; exit"#,
    0
)]
fn a_plain_client_is_admitted_as_in_production(
    #[case] config: &str,
    #[case] start: &str,
    #[case] code: i32,
) {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("nats.conf", config);
    let ping = r#"exec 3<>/dev/tcp/127.0.0.1/${NATS_URL##*:}
        printf 'CONNECT {"verbose":false}\r\nPING\r\n' >&3
        timeout 10 grep -qm1 PONG <&3"#;
    lifeboat.scenario(
        "client.sh",
        &format!("set -e\nsave() {{ {SAVE} \"$@\"; }}\n{start}\n{ping}\n"),
    );
    let scenario = drill(
        &lifeboat,
        "cluster.config = 'nats.conf'",
        "",
        "bash client.sh",
    );
    run(&lifeboat, &scenario, code);
}

#[rstest]
#[case(
    "cluster.config = 'nats.conf'",
    "unknown user `bakup`; the users are app, backup"
)]
#[case(
    "cluster.credentials = ['nats.conf']",
    "nats.conf has no JWT of a user"
)]
fn a_wrong_user_is_reported_before_the_start(#[case] lines: &str, #[case] text: &str) {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("nats.conf", USERS);
    let file = drill(&lifeboat, lines, ", user = 'bakup'", "true");
    for command in ["check", "run"] {
        let error = lifeboat
            .call(&["drill", command, &file])
            .expect_code(2)
            .stderr;
        assert!(error.contains(text), "{error}");
    }
}

#[rstest]
#[case("refuse", 11, "this drill refuses", "it calls `docker`")]
#[case("skip", 0, "this drill skips", "did not run the calls of `systemctl`")]
fn docker_and_systemd_are_hidden(
    #[case] tools: &str,
    #[case] code: i32,
    #[case] warning: &str,
    #[case] finding: &str,
) {
    let lifeboat = Lifeboat::new();
    let script =
        r#"test "$DOCKER_HOST" = unix:///dev/null; docker --version; systemctl --version; save"#;
    let file = drill(&lifeboat, "", &format!(", host_tools = '{tools}'"), script);
    let warnings = lifeboat
        .call(&["drill", "check", &file])
        .expect_code(0)
        .stderr;
    assert!(
        warnings.contains(&format!("script.sh names `docker`, which {warning}")),
        "{warnings}"
    );
    expect_text(&run(&lifeboat, &file, code)["findings"], finding);
}

#[rstest]
#[case(
    "docker --version | grep Docker; save",
    "can depend on the skipped `docker`"
)]
#[case("save --server $OTHER | cat", "names servers outside of the drill")]
fn a_hindered_script_is_inconclusive(#[case] script: &str, #[case] finding: &str) {
    let lifeboat = Lifeboat::new();
    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let script = format!("OTHER={}; {script}", other.local_addr().unwrap());
    let file = drill(&lifeboat, "", ", host_tools = 'skip'", &script);
    expect_text(&run(&lifeboat, &file, 11)["findings"], finding);
}
