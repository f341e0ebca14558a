//! A stream on a real server, with its backup and a copy of its files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_nats::{Client, ConnectOptions, HeaderMap};
use bytes::Bytes;
use lifeboat_archive::internal::StoreKeys;
use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::backup::{BackupOptions, back_up_stream};
use lifeboat_harness::{Cluster, Runtime, ServerConfig, StoreArea};
use lifeboat_model::internal::StoredMessage;
use serde_json::{Map, Value, json};
use tempfile::TempDir;

pub(crate) const STREAM: &str = "ORDERS";
const KEY: &str = "the key of the server";
const SUBJECTS: [&str; 3] = ["orders.new", "orders.paid", "returns"];
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    Compressed,
    ChaCha,
    Aes,
    CompressedAes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Four blocks of 32 KB.
    Small,
    /// 3 MiB in one block.
    Large,
    /// 20 MiB in three blocks.
    Blocks,
}

impl Shape {
    pub(crate) fn cases(self) -> u64 {
        if self == Self::Small { 20 } else { 6 }
    }
}

pub(crate) struct Fixture {
    pub(crate) cluster: Cluster,
    pub(crate) directory: TempDir,
    pub(crate) config: Map<String, Value>,
    pub(crate) keys: StoreKeys,
    /// The messages as the client published them, with the times that the server reports.
    pub(crate) published: BTreeMap<u64, StoredMessage>,
    pub(crate) deleted: BTreeSet<u64>,
    /// Servers 2.10 record some deletions only in the index.
    pub(crate) has_untraced_deletions: bool,
    pub(crate) is_compressed: bool,
}

impl Fixture {
    /// Leaves the server stopped.
    pub(crate) async fn create(version: &str, kind: Kind, shape: Shape) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut builder = Cluster::builder()
            .nodes(1)
            .runtime(Runtime::Process)
            .version(version.parse().unwrap());
        if matches!(kind, Kind::Aes | Kind::CompressedAes) {
            let path = directory.path().join("server.conf");
            std::fs::write(&path, "jetstream { cipher: aes }").unwrap();
            builder = builder.server_config(ServerConfig::read(&path).unwrap());
        }
        if !matches!(kind, Kind::Plain | Kind::Compressed) {
            builder = builder.encrypted_at_rest(KEY);
        }
        let is_compressed = matches!(kind, Kind::Compressed | Kind::CompressedAes);
        let config = json!({
            "name": STREAM,
            "subjects": SUBJECTS,
            "storage": "file",
            "max_bytes": if shape == Shape::Small { 127_000 } else { -1 },
            "compression": if is_compressed { "s2" } else { "none" },
        });
        let mut fixture = Self {
            cluster: builder.start().await.unwrap(),
            directory,
            config: config.as_object().unwrap().clone(),
            keys: StoreKeys::default().with_key("another key").with_key(KEY),
            published: BTreeMap::new(),
            deleted: BTreeSet::new(),
            has_untraced_deletions: version.starts_with("2.10"),
            is_compressed,
        };
        fixture.fill(shape).await;
        fixture.cluster.stop_all().await.unwrap();
        let (node, area) = (fixture.cluster.node("n1"), fixture.area());
        assert!(node.copy_store(&area, &fixture.store()).await.unwrap());
        fixture
    }

    pub(crate) fn area(&self) -> StoreArea {
        StoreArea::Stream {
            account: self.cluster.credentials().account.clone(),
            stream: STREAM.to_owned(),
        }
    }

    pub(crate) fn store(&self) -> PathBuf {
        let account = self
            .directory
            .path()
            .join(&self.cluster.credentials().account);
        account.join("streams").join(STREAM)
    }

    pub(crate) fn backup(&self) -> PathBuf {
        self.directory.path().join("backup").join(STREAM)
    }

    pub(crate) async fn connect(&self) -> Connection {
        let user = self.cluster.credentials().clone();
        let login = Login::Password {
            user: user.user,
            password: user.password,
        };
        let settings = ConnectSettings {
            servers: self.cluster.client_urls(),
            login,
            ..ConnectSettings::default()
        };
        Connection::open(&settings).await.unwrap()
    }

    async fn fill(&mut self, shape: Shape) {
        let (connection, user) = (self.connect().await, self.cluster.credentials().clone());
        let client = ConnectOptions::with_user_and_password(user.user, user.password);
        let client = client.connect(self.cluster.client_urls()).await.unwrap();
        connection
            .create_stream(STREAM, &json!(self.config))
            .await
            .unwrap();
        let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
        connection.create_consumer(STREAM, &consumer).await.unwrap();
        let mut random = fastrand::Rng::with_seed(7);
        let (count, sizes) = match shape {
            Shape::Small => (300, 24..600),
            Shape::Large => (400, 24..16_000),
            Shape::Blocks => (2000, 10_240..10_241),
        };
        for sequence in 1..=count {
            let mut payload = format!("<<message {sequence:08}>>").into_bytes();
            // Some frames are compressed, and others are not.
            let is_text = sequence < count / 2;
            payload.resize_with(random.usize(sizes.clone()), || {
                if is_text {
                    random.u8(b'a'..=b'b')
                } else {
                    random.u8(..)
                }
            });
            self.publish(&client, sequence, payload.into()).await;
        }
        for sequence in [3, 100, 101, 250]
            .into_iter()
            .filter(|_| shape != Shape::Blocks)
        {
            let body = json!({ "seq": sequence, "no_erase": true });
            request(&client, &format!("STREAM.MSG.DELETE.{STREAM}"), &body).await;
            self.deleted.insert(sequence);
        }
        let target = self.backup();
        back_up_stream(
            &connection,
            STREAM,
            &target,
            BackupOptions::default(),
            Arc::new(()),
        )
        .await
        .unwrap();
    }

    async fn publish(&mut self, client: &Client, sequence: u64, payload: Bytes) {
        let subject = SUBJECTS[usize::try_from(sequence % 3).unwrap()];
        let (mut headers, mut block) = (HeaderMap::new(), String::new());
        if sequence.is_multiple_of(2) {
            headers.insert("Order", sequence.to_string());
            block = format!("NATS/1.0\r\nOrder: {sequence}\r\n\r\n");
        }
        let response = match block.is_empty() {
            true => client.request(subject, payload.clone()).await,
            false => {
                client
                    .request_with_headers(subject, headers, payload.clone())
                    .await
            }
        };
        assert_eq!(
            serde_json::from_slice::<Value>(&response.unwrap().payload).unwrap()["seq"],
            sequence
        );
        let stored = request(
            client,
            &format!("STREAM.MSG.GET.{STREAM}"),
            &json!({ "seq": sequence }),
        )
        .await;
        let time = time::OffsetDateTime::parse(
            stored["message"]["time"].as_str().unwrap(),
            &time::format_description::well_known::Rfc3339,
        );
        let time_ns = i64::try_from(time.unwrap().unix_timestamp_nanos()).unwrap();
        let message = StoredMessage {
            sequence,
            subject: subject.to_owned(),
            headers: block.into(),
            payload,
            time_ns,
        };
        self.published.insert(sequence, message);
    }
}

async fn request(client: &Client, call: &str, body: &Value) -> Value {
    let response = client
        .request(format!("$JS.API.{call}"), body.to_string().into())
        .await;
    let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
    assert!(response.get("error").is_none(), "{response}");
    response
}
