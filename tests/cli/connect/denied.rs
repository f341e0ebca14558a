//! Servers report missing permissions immediately. The error contains the subject.

use std::sync::Arc;
use std::time::Duration;

use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::backup::{BackupOptions, Progress, back_up_stream};
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};

use super::{Server, write_certificates};

const USERS: &str = r#"
authorization { users: [
    { user: admin, password: p }
    { user: backup, password: p, permissions: { publish: { deny: "$JS.API.STREAM.SNAPSHOT.>" } } }
    { user: restore, password: p, permissions: { publish: { deny: "$JS.API.STREAM.RESTORE.>" } } }
    { user: snapshot, password: p, permissions: { publish: { deny: "$JS.API.STREAM.MSG.GET.>" } } }
    { user: streams, password: p, permissions: { publish: { deny: "$JS.API.CONSUMER.DURABLE.CREATE.>" } } }
    { user: inbox, password: p, permissions: { subscribe: "_INBOX_me.>" } }
] }"#;

/// Creates the stream ORDERS as a user with all permissions.
async fn create_stream(server: &Server) -> async_nats::Client {
    let options = async_nats::ConnectOptions::with_user_and_password("admin".into(), "p".into());
    let client = options.connect(&server.url).await.unwrap();
    let config =
        json!({ "name": "ORDERS", "subjects": ["orders"], "allow_direct": true }).to_string();
    let created = client.request("$JS.API.STREAM.CREATE.ORDERS", config.into());
    let created = created.await.unwrap().payload;
    assert!(!String::from_utf8_lossy(&created).contains("error"));
    client
}

#[tokio::test]
async fn reports_the_subject_of_a_missing_permission() {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let _client = create_stream(&server).await;

    let login = |user| ["-s", &*server.url, "--user", user, "--password", "p"];
    let called = server.back_up(&login("backup"), &[]);
    assert!(
        called.stderr.contains("$JS.API.STREAM.SNAPSHOT.ORDERS")
            && called.stderr.contains("permission"),
        "{}",
        called.stderr
    );
    assert!(!called.stderr.contains("no response"), "{}", called.stderr);

    let called = server.back_up(&login("inbox"), &[]);
    assert!(
        called.stderr.contains("--inbox-prefix"),
        "{}",
        called.stderr
    );
    let with = [&login("inbox")[..], &["--inbox-prefix", "_INBOX_me"]].concat();
    let _done = server.back_up(&with, &[]).expect_code(0);
}

#[rstest::rstest]
#[case("restore", "$JS.API.STREAM.RESTORE.ORDERS")]
#[case("streams", "$JS.API.CONSUMER.DURABLE.CREATE.ORDERS")]
#[tokio::test]
async fn does_not_replace_a_stream_without_the_permissions_for_the_way_back(
    #[case] user: &str,
    #[case] subject: &str,
) {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let client = create_stream(&server).await;
    let _stored = client.request("orders", "1".into()).await.unwrap();
    let consumer = json!({ "stream_name": "ORDERS", "config": { "durable_name": "c" } });
    let call = "$JS.API.CONSUMER.CREATE.ORDERS.c";
    let _created = client.request(call, consumer.to_string().into()).await;
    let backup = server.path("backup");
    let backup = backup.to_str().unwrap();
    let login = |user| ["-s", &*server.url, "--user", user, "--password", "p"];
    let save = [&["backup", "stream", "ORDERS", backup][..], &login("admin")].concat();
    let _saved = server.lifeboat.call(&save).expect_code(0);
    let replace = ["restore", "stream", backup, "--if-exists", "replace"];
    for more in [&["--dry-run"][..], &[]] {
        let restore = [&replace[..], more, &login(user)].concat();
        let called = server.lifeboat.call(&restore).expect_code(15);
        let output = called.stdout + &called.stderr;
        assert!(output.contains(subject), "{output}");
    }
    let info = client.request("$JS.API.STREAM.INFO.ORDERS", "".into());
    let info = String::from_utf8_lossy(&info.await.unwrap().payload).into_owned();
    assert!(info.contains("\"messages\":1"), "{info}");
    assert!(info.contains("\"subjects\":[\"orders\"]"), "{info}");
}

#[tokio::test]
async fn points_follow_a_mirror_without_the_permission_to_read_messages() {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let client = create_stream(&server).await;
    let config = json!({ "name": "COPY", "mirror": { "name": "ORDERS" }, "max_msgs": 1 });
    let created = client.request("$JS.API.STREAM.CREATE.COPY", config.to_string().into());
    created.await.unwrap();
    let repository = server.path("repository");
    let repository = ["--repo", repository.to_str().unwrap(), "--json"];
    let login = ["-s", &*server.url, "--user", "snapshot", "--password", "p"];
    let backup = [&["backup", "stream", "COPY"][..], &repository, &login].concat();
    let add_point = || {
        let printed = server.lifeboat.call(&backup).expect_code(0).stdout;
        let round: Value = serde_json::from_str(&printed).unwrap();
        json!([
            round["point"]["added_messages"],
            round["snapshots"],
            round["incidents"]
        ])
    };
    for sequence in 1..=2 {
        let _stored = client.request("orders", "1".into()).await.unwrap();
        let copied = until(Duration::from_secs(20), || async {
            let info = client.request("$JS.API.STREAM.INFO.COPY", "".into()).await;
            let info: Value = serde_json::from_slice(&info.unwrap().payload).unwrap();
            match info["state"]["last_seq"] == sequence {
                true => Probe::Ready(()),
                false => Probe::Pending(info.to_string()),
            }
        });
        copied.await.unwrap();
        assert_eq!(add_point(), json!([1, ["COPY"], []]));
        assert_eq!(add_point(), json!([0, [], []]));
    }
}

#[tokio::test]
async fn the_permissions_in_the_manual_suffice() {
    let manual =
        std::fs::read_to_string(crate::support::root().join("docs/reference/connections.md"))
            .unwrap();
    let permissions = manual
        .split("```text\n")
        .nth(1)
        .unwrap()
        .split("```")
        .next()
        .unwrap();
    let users = format!(
        "authorization {{ users: [{{ user: admin, password: p }}, {{ user: backup, password: p\n{permissions} }}] }}"
    );
    let server = Server::start(tempfile::tempdir().unwrap(), &users).await;
    let client = create_stream(&server).await;
    let consumer = json!({ "stream_name": "ORDERS", "config": { "durable_name": "c" } });
    let created = client.request(
        "$JS.API.CONSUMER.CREATE.ORDERS.c",
        consumer.to_string().into(),
    );
    created.await.unwrap();
    let login = ["-s", &*server.url, "--user", "backup", "--password", "p"];
    let backup = [
        "backup",
        "account",
        "--repo=r",
        "--json",
        "--chunk-size=16KiB",
        "--window-size=64KiB",
    ];
    for snapshots in [json!(["ORDERS"]), json!([])] {
        for _ in 0..100 {
            let mut payload = vec![0; 5000];
            fastrand::fill(&mut payload);
            client.request("orders", payload.into()).await.unwrap();
        }
        let round = server
            .lifeboat
            .call(&[&backup[..], &login].concat())
            .expect_code(0)
            .json();
        assert_eq!(round["snapshots"], snapshots);
    }
    let log = std::fs::read_to_string(server.path("server.log")).unwrap();
    assert!(!log.contains("Violation"), "{log}");
}

#[tokio::test]
async fn suggests_tlsfirst_for_servers_that_require_it() {
    let directory = tempfile::tempdir().unwrap();
    write_certificates(directory.path());
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let configuration = format!(
        "tls {{ cert_file: {:?}, key_file: {:?}, handshake_first: true }}",
        path("server.pem"),
        path("server.key"),
    );
    let authority = path("ca.pem");
    let server = Server::start(directory, &configuration).await;
    let arguments = ["-s", &*server.url, "--tlsca", &authority];
    let called = server.back_up(&arguments, &[]).expect_code(14);
    assert!(called.stderr.contains("--tlsfirst"), "{}", called.stderr);
}

/// Replaces the first job of a queue when the snapshot has arrived.
struct Requeue(async_nats::Client);

impl Progress for Requeue {
    fn phase(&self, name: &'static str, _total: Option<u64>) {
        let requeue = async {
            self.0.request("jobs", "2".into()).await.unwrap();
            let delete = self
                .0
                .request("$JS.API.STREAM.MSG.DELETE.JOBS", r#"{"seq":1}"#.into());
            delete.await.unwrap();
        };
        if name == "checking" {
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(requeue));
        }
    }

    fn done(&self, _steps: u64) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_is_incomplete_without_the_permission_to_repair_it() {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let client = create_stream(&server).await;
    let config = json!({ "name": "JOBS", "subjects": ["jobs"], "retention": "workqueue" });
    let created = client.request("$JS.API.STREAM.CREATE.JOBS", config.to_string().into());
    created.await.unwrap();
    client.request("jobs", "1".into()).await.unwrap();
    let settings = ConnectSettings {
        servers: vec![server.url.clone()],
        login: Login::Password {
            user: String::from("snapshot"),
            password: String::from("p"),
        },
        ..ConnectSettings::default()
    };
    let (connection, backup) = (Connection::open(&settings).await.unwrap(), server.path("b"));
    let (options, progress) = (BackupOptions::default(), Arc::new(Requeue(client)));
    let saved = back_up_stream(&connection, "JOBS", &backup, options, progress).await;
    assert_eq!(saved.unwrap().missing.len(), 1);
    let verified = server.lifeboat.call(&["verify", backup.to_str().unwrap()]);
    let report = verified.expect_code(12).stdout;
    assert!(report.contains("$JS.API.STREAM.MSG.GET.JOBS"), "{report}");
}

/// The stream is restored from a backup that ends before the position, and gets other messages from there on.
#[tokio::test]
async fn a_position_that_cannot_be_checked_is_refused() {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let client = create_stream(&server).await;
    let call = |line: &str, user: &str| {
        let line = format!("{line} -s {} --user {user} --password p", server.url);
        server.lifeboat.call(&shlex::split(&line).unwrap())
    };
    client.request("orders", "first".into()).await.unwrap();
    let _saved = call("backup stream ORDERS b", "admin").expect_code(0);
    client.request("orders", "old".into()).await.unwrap();
    let config = json!({ "durable_name": "c", "deliver_policy": "new", "ack_policy": "explicit" });
    let consumer = json!({ "stream_name": "ORDERS", "config": config }).to_string();
    let created = client.request("$JS.API.CONSUMER.CREATE.ORDERS.c", consumer.into());
    created.await.unwrap();
    let _saved = call("config save c --positions", "admin").expect_code(0);
    let _restored = call("restore stream b --if-exists replace", "admin").expect_code(0);
    client.request("orders", "new".into()).await.unwrap();
    let refused = call("config apply c --positions", "snapshot").expect_code(15);
    assert!(refused.stderr.contains("MSG.GET"), "{}", refused.stderr);
}

/// The stream is created again, with new messages under the old sequences.
#[rstest::rstest]
#[case::save_cannot_read("snapshot", "admin", false)]
#[case::apply_cannot_read("admin", "snapshot", false)]
#[case::messages_were_gone("admin", "admin", true)]
#[tokio::test]
async fn positions_are_checked_without_their_messages(
    #[case] saver: &str,
    #[case] applier: &str,
    #[case] is_purged: bool,
) {
    let server = Server::start(tempfile::tempdir().unwrap(), USERS).await;
    let client = create_stream(&server).await;
    let request = async |subject: &str, body: String| {
        let response = client.request(subject.to_owned(), body.into()).await;
        assert!(!String::from_utf8_lossy(&response.unwrap().payload).contains("error"));
    };
    let call = |line: &str, user: &str| {
        let line = format!("{line} -s {} --user {user} --password p", server.url);
        server.lifeboat.call(&shlex::split(&line).unwrap())
    };
    request("orders", "old".into()).await;
    let config = json!({ "durable_name": "c", "deliver_policy": "new", "ack_policy": "explicit" });
    let consumer = json!({ "stream_name": "ORDERS", "config": config });
    request("$JS.API.CONSUMER.CREATE.ORDERS.c", consumer.to_string()).await;
    if is_purged {
        request("$JS.API.STREAM.PURGE.ORDERS", String::new()).await;
    }
    let _saved = call("config save c --positions", saver).expect_code(0);
    request("$JS.API.CONSUMER.DELETE.ORDERS.c", String::new()).await;
    let _same = call("config apply c --positions", applier).expect_code(0);

    request("$JS.API.STREAM.DELETE.ORDERS", String::new()).await;
    create_stream(&server).await;
    request("orders", "new".into()).await;
    let refused = call("config apply c --positions", applier).expect_code(15);
    assert!(
        refused.stderr.contains("has other messages"),
        "{}",
        refused.stderr
    );
}
