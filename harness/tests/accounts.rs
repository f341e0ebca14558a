//! Several accounts, and copies of streams between them.

use async_nats::Client;
use lifeboat_harness::wait::{Probe, until};
use lifeboat_harness::{Cluster, ClusterBuilder, StoreArea};
use serde_json::{Value, json};

use crate::support::{TIMEOUT, connect_as, create_stream, options, request, start};

/// Importer, exporter and prefix of the deliveries. A and B import from each other, and C from both.
const LINKS: [(&str, &str, &str); 4] = [
    ("A", "B", "to.a"),
    ("B", "A", ""),
    ("C", "A", ""),
    ("C", "B", ""),
];
/// With half a megabyte each, they exceed what servers deliver without flow control.
const MESSAGES: u64 = 12;

async fn login(cluster: &Cluster, account: &str) -> Client {
    connect_as(cluster, cluster.credentials_of(account).unwrap()).await
}

async fn wait_response(client: &Client, subject: &str, body: &Value, fits: fn(&Value) -> bool) {
    let response = until(TIMEOUT, || async {
        match request(client, subject, body).await {
            Ok(response) if fits(&response) => Probe::Ready(()),
            other => Probe::Pending(format!("{subject}: {other:?}")),
        }
    });
    response.await.unwrap();
}

async fn check_copies(builder: ClusterBuilder) {
    let mut builder = builder.accounts(["A", "B", "C"]);
    for (importer, exporter, deliver) in LINKS.into_iter().chain(LINKS) {
        builder = builder.import_streams(importer, exporter, format!("from.{exporter}"), deliver);
    }
    let cluster = start(builder).await;
    let payload = json!("x".repeat(500_000));
    for account in ["A", "B"] {
        let client = login(&cluster, account).await;
        create_stream(&client, account, 1).await;
        for _ in 0..MESSAGES {
            wait_response(&client, &format!("{account}.a"), &payload, |_| true).await;
        }
    }
    for (importer, exporter, deliver) in LINKS {
        let client = login(&cluster, importer).await;
        let external = json!({"api": format!("from.{exporter}"), "deliver": deliver});
        let upstream = json!({"name": exporter, "external": external});
        for (key, value) in [("sources", json!([upstream])), ("mirror", upstream)] {
            let name = format!("{key}-{exporter}");
            let (create, config) = (
                format!("$JS.API.STREAM.CREATE.{name}"),
                json!({"name": name, key: value}),
            );
            wait_response(&client, &create, &config, |_| true).await;
            let is_complete = |info: &Value| info["state"]["messages"].as_u64() >= Some(MESSAGES);
            let info = format!("$JS.API.STREAM.INFO.{name}");
            wait_response(&client, &info, &json!({}), is_complete).await;
        }
    }
}

#[tokio::test]
async fn accounts_copy_the_streams_that_they_import() {
    check_copies(Cluster::builder()).await;
}

#[tokio::test]
async fn import_from_an_unknown_account_is_rejected() {
    let builder = Cluster::builder().import_streams("APP", "OTHER", "api", "");
    let error = builder.start().await.unwrap_err().to_string();
    assert!(error.contains("unknown account `OTHER`"), "{error}");
}

#[tokio::test]
async fn accounts_of_an_operator_copy_the_streams_that_they_import() {
    check_copies(Cluster::builder().operator()).await;
}

#[tokio::test]
async fn servers_have_loaded_the_accounts_of_an_operator_before_the_first_client() {
    let cluster = start(Cluster::builder().nodes(2).operator().accounts(["A", "B"])).await;
    for node in cluster.nodes() {
        let view: Value = node.monitor().unwrap().get("/jsz").await.unwrap();
        assert_eq!(view["accounts"], 2, "{view}");
    }
}

#[tokio::test]
async fn wiped_resolver_loses_the_accounts_but_not_their_stores() {
    let builder = Cluster::builder().nodes(2).operator().accounts(["A", "B"]);
    let cluster = start(builder.stream_account("S", "B")).await;
    create_stream(&login(&cluster, "B").await, "S", 1).await;
    let node = cluster.node(&cluster.wait_stream_leader("S", TIMEOUT).await.unwrap());
    cluster.stop_all().await.unwrap();
    node.start().await.unwrap();
    let log_in = |user| {
        options(user)
            .connection_timeout(TIMEOUT)
            .connect(node.client_url().unwrap())
    };
    log_in(cluster.credentials()).await.unwrap();

    node.kill().await.unwrap();
    node.wipe_area(&StoreArea::Resolver).await.unwrap();
    let (account, stream) = (String::from("B"), String::from("S"));
    for area in [StoreArea::MetaGroup, StoreArea::Stream { account, stream }] {
        let copy = tempfile::tempdir().unwrap();
        assert!(
            node.copy_store(&area, &copy.path().join("copy"))
                .await
                .unwrap(),
            "{area}"
        );
    }
    node.start().await.unwrap();
    log_in(cluster.system_credentials()).await.unwrap();
    let error = log_in(cluster.credentials()).await.unwrap_err();
    assert_eq!(
        error.kind(),
        async_nats::ConnectErrorKind::AuthorizationViolation
    );
}
