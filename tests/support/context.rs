//! The common setup of tests with servers: a cluster, clients, sample streams, and functions to compare them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_nats::client::RequestErrorKind;
use async_nats::{Client, ConnectOptions, HeaderMap};
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use lifeboat_client::internal::{
    ConnectSettings, Connection, Login, RequestError, StreamState, read_messages,
};
use lifeboat_engine::internal::backup::{
    BackupOptions, BackupSummary, Overrides, RestoreOptions, RestoreSummary, back_up_stream,
    delete_stream, restore_stream,
};
use lifeboat_harness::{Cluster, ClusterBuilder, parse_version};
use lifeboat_model::internal::{ConsumerPosition, StoredMessage};
use lifeboat_wait::{Probe, until};
use semver::Version;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::support::{Called, Lifeboat};

/// The timeout of all waits. It is longer than two failed elections on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// The name of the sample stream: see [`TestContext::create_sample_stream`].
pub(crate) const STREAM: &str = "ORDERS";
/// The first server version that writes message archives.
const MESSAGE_ARCHIVES_SINCE: Version = Version::new(2, 15, 0);

/// A cluster, its clients, and a temporary directory for backups.
pub(crate) struct TestContext {
    pub(crate) cluster: Cluster,
    pub(crate) connection: Connection,
    pub(crate) directory: TempDir,
    /// A client for requests that the library does not have.
    pub(crate) client: Client,
}

/// The state, the configuration and all messages of a stream.
#[derive(Debug, PartialEq)]
pub(crate) struct StreamContent {
    pub(crate) state: StreamState,
    pub(crate) config: Value,
    pub(crate) messages: Vec<StoredMessage>,
    pub(crate) deleted: Vec<u64>,
}

/// The position of a consumer, and its numbers of pending and undelivered messages.
pub(crate) type ConsumerStatus = (ConsumerPosition, u64, u64);

async fn connect(cluster: &Cluster, servers: Vec<String>) -> Connection {
    let user = cluster.credentials();
    let settings = ConnectSettings {
        servers,
        login: Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        },
        ..ConnectSettings::default()
    };
    Connection::open(&settings).await.unwrap()
}

impl TestContext {
    /// Starts a cluster with the server version of the environment.
    pub(crate) async fn start(nodes: usize) -> Self {
        Self::launch(Cluster::builder().nodes(nodes)).await
    }

    /// Starts a cluster with this server version.
    pub(crate) async fn start_version(nodes: usize, version: &str) -> Self {
        let version = parse_version(version).unwrap();
        Self::launch(Cluster::builder().nodes(nodes).version(version)).await
    }

    /// Starts the cluster of a builder.
    pub(crate) async fn launch(builder: ClusterBuilder) -> Self {
        let cluster = builder.start().await.unwrap();
        let user = cluster.credentials().clone();
        let client = ConnectOptions::with_user_and_password(user.user, user.password)
            .connect(cluster.client_urls())
            .await
            .unwrap();
        Self {
            connection: connect(&cluster, cluster.client_urls()).await,
            directory: tempfile::tempdir().unwrap(),
            cluster,
            client,
        }
    }

    /// Opens another connection, like a second process.
    pub(crate) async fn connect(&self) -> Connection {
        self.connect_to(self.cluster.client_urls()).await
    }

    /// Opens a connection to these addresses of the cluster.
    pub(crate) async fn connect_to(&self, servers: Vec<String>) -> Connection {
        connect(&self.cluster, servers).await
    }

    fn nodes(&self) -> usize {
        self.cluster.nodes().len()
    }

    /// Returns the archive format of the servers.
    pub(crate) fn format(&self) -> ArchiveFormat {
        if self.cluster.binary().version >= MESSAGE_ARCHIVES_SINCE {
            ArchiveFormat::Message
        } else {
            ArchiveFormat::Block
        }
    }

    /// Whether snapshots contain only the ack floor of consumers. Clusters of 2.15 write such snapshots.
    pub(crate) fn resets_consumers(&self) -> bool {
        self.format() == ArchiveFormat::Message && self.nodes() > 1
    }

    /// Returns a path in the temporary directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Sends a JetStream API request. Returns the error object of the response if there is one.
    pub(crate) async fn api(&self, call: &str, body: &Value) -> Result<Value, Value> {
        let subject = format!("$JS.API.{call}");
        let response = self.client.request(subject, body.to_string().into()).await;
        let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
        match response.get("error") {
            None => Ok(response),
            Some(error) => Err(error.clone()),
        }
    }

    /// Creates a stream with the subjects `NAME.>` and more configuration fields.
    pub(crate) async fn create_stream(&self, stream: &str, replicas: usize, fields: &Value) {
        let mut config = json!({
            "name": stream,
            "subjects": [format!("{stream}.>")],
            "num_replicas": replicas,
            "storage": "file",
        });
        for (key, value) in fields.as_object().into_iter().flatten() {
            config[key] = value.clone();
        }
        until(TIMEOUT, || async {
            match self.connection.create_stream(stream, &config).await {
                // On a busy machine, a new cluster may not have heard from all of its nodes yet.
                Err(error) if error.to_string().contains("peer offline") => {
                    Probe::Pending(error.to_string())
                }
                // The same request again returns the stream if an earlier one has created it.
                Err(error @ RequestError::TimedOut { .. }) => Probe::Pending(error.to_string()),
                created => Probe::Ready(created.unwrap()),
            }
        })
        .await
        .unwrap();
    }

    /// Publishes messages of this size with random content.
    pub(crate) async fn publish_bulk(&self, stream: &str, count: u64, bytes: usize) {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..count {
            let mut payload = vec![0; bytes];
            random.fill(&mut payload);
            let subject = format!("{stream}.bulk");
            self.publish_acknowledged(&subject, None, payload.into())
                .await;
        }
    }

    /// Publishes a message and returns its sequence from the acknowledgement.
    pub(crate) async fn publish_acknowledged(
        &self,
        subject: &str,
        headers: Option<HeaderMap>,
        payload: Bytes,
    ) -> u64 {
        let response = until(TIMEOUT, || async {
            let (subject, payload) = (subject.to_owned(), payload.clone());
            let headers = headers.clone().unwrap_or_default();
            let response = self
                .client
                .request_with_headers(subject, headers, payload)
                .await;
            match response {
                // The subscriptions of a new stream reach the other servers a moment later.
                Err(error) if error.kind() == RequestErrorKind::NoResponders => {
                    Probe::Pending(error.to_string())
                }
                response => Probe::Ready(response.unwrap()),
            }
        });
        let response = response.await.unwrap();
        let response: Value = serde_json::from_slice(&response.payload).unwrap();
        response["seq"]
            .as_u64()
            .unwrap_or_else(|| panic!("{response}"))
    }

    /// Creates a stream with [`sample_messages`] and four consumers. Messages are deleted at the beginning, in the
    /// middle and at the end.
    pub(crate) async fn create_sample_stream(&self, replicas: usize, fields: &Value) {
        self.create_stream(STREAM, replicas, fields).await;
        let mut last = 0;
        for (subject, headers, payload) in sample_messages() {
            last = self.publish_acknowledged(&subject, headers, payload).await;
        }
        for sequence in [1, 9, 10, 23, last - 1, last] {
            let call = format!("STREAM.MSG.DELETE.{STREAM}");
            self.api(&call, &json!({ "seq": sequence })).await.unwrap();
        }
        self.add_consumers().await;
        self.wait_consumers(STREAM, 4).await;
    }

    /// Creates four consumers. `fresh` has read no messages, `done` all of them, and `half` ten, with gaps in its
    /// acknowledgements. `some` has a filter subject.
    async fn add_consumers(&self) {
        for name in ["fresh", "done", "half", "some"] {
            let mut config = json!({
                "durable_name": name,
                "ack_policy": "explicit",
                "ack_wait": 1_000_000_000_u64,
            });
            if name == "some" {
                config["filter_subject"] = json!(format!("{STREAM}.größe.日本"));
            }
            self.connection
                .create_consumer(STREAM, &config)
                .await
                .unwrap();
        }
        self.consume(STREAM, "half", 10, |number| {
            [0, 1, 2, 3, 7].contains(&number)
        })
        .await;
        self.consume(STREAM, "done", 54, |_| true).await;
        self.consume(STREAM, "some", 2, |number| number == 0).await;
    }

    /// Pulls messages from a consumer. Acknowledges those for whose index `is_acknowledged` returns true.
    pub(crate) async fn consume(
        &self,
        stream: &str,
        consumer: &str,
        count: usize,
        is_acknowledged: fn(usize) -> bool,
    ) {
        let consumer = self.connection.consumer(stream, consumer);
        // A new consumer may not have a leader yet.
        let batch = until(TIMEOUT, || async {
            let batch = consumer.pull(count, TIMEOUT).await.unwrap();
            match &batch.error {
                Some(error) if batch.deliveries.is_empty() && error.starts_with("503") => {
                    Probe::Pending(error.clone())
                }
                _ => Probe::Ready(batch),
            }
        });
        let batch = batch.await.unwrap();
        assert_eq!(batch.deliveries.len(), count, "{:?}", batch.error);
        for (number, delivery) in batch.deliveries.iter().enumerate() {
            if is_acknowledged(number) {
                consumer.acknowledge(delivery, TIMEOUT).await.unwrap();
            }
        }
    }

    /// Reads a stream with all of its messages, and lists the deleted sequences.
    pub(crate) async fn content(&self, stream: &str) -> StreamContent {
        let info = self.connection.stream_info(stream).await.unwrap();
        let mut content = StreamContent {
            state: info.state,
            config: strip_server_metadata(info.config),
            messages: Vec::new(),
            deleted: Vec::new(),
        };
        let sequences = 1..=info.state.last_seq;
        let mut stored = std::pin::pin!(read_messages(&self.connection, stream, sequences.clone()));
        for sequence in sequences {
            match stored.next().await.unwrap() {
                Ok(message) => content.messages.push(message),
                Err(error) if error.is_message_not_found() => {
                    content.deleted.push(sequence);
                }
                Err(error) => panic!("{sequence}: {error}"),
            }
        }
        content
    }

    /// Waits until a stream has this number of messages.
    pub(crate) async fn wait_messages(&self, stream: &str, messages: u64) {
        until(TIMEOUT, || async {
            match self.connection.stream_info(stream).await {
                Ok(info) if info.state.messages == messages => Probe::Ready(()),
                other => Probe::Pending(format!("{other:?}")),
            }
        })
        .await
        .unwrap();
    }

    /// Waits until a stream has a leader that reports this number of consumers.
    pub(crate) async fn wait_consumers(&self, stream: &str, consumers: usize) {
        until(TIMEOUT, || async {
            match self.connection.stream_info(stream).await {
                Ok(info) if info.state.consumer_count == consumers => Probe::Ready(()),
                other => Probe::Pending(format!("{other:?}")),
            }
        })
        .await
        .unwrap();
    }

    /// Returns the status of a consumer of the sample stream.
    pub(crate) async fn consumer_status(&self, consumer: &str) -> ConsumerStatus {
        let consumer = self.connection.consumer(STREAM, consumer);
        consumer.position().await.unwrap()
    }

    /// Waits until a consumer has this status, because clusters report another one right after a restore. Deleted
    /// messages are ignored: servers of 2.10 count those at the end as delivered, but not after a restore.
    pub(crate) async fn wait_consumer_status(
        &self,
        expected: &ConsumerStatus,
        messages: &[StoredMessage],
    ) {
        let normalize = |(mut position, pending, undelivered): ConsumerStatus| {
            for pair in [&mut position.delivered, &mut position.ack_floor] {
                let sequences = messages.iter().rev();
                let mut sequences = sequences.map(|message| message.sequence);
                pair.stream = sequences
                    .find(|sequence| *sequence <= pair.stream)
                    .unwrap_or(0);
            }
            (position, pending, undelivered)
        };
        let expected = normalize(expected.clone());
        until(TIMEOUT, || async {
            let consumer = self.connection.consumer(STREAM, &expected.0.name);
            match consumer.position().await.map(normalize) {
                Ok(found) if found == expected => Probe::Ready(()),
                found => Probe::Pending(format!("{found:?}, expected {expected:?}")),
            }
        })
        .await
        .unwrap();
    }

    /// Reads all messages that a consumer still delivers. Returns their sequences.
    pub(crate) async fn remaining_deliveries(&self, consumer: &str) -> BTreeSet<u64> {
        let consumer = self.connection.consumer(STREAM, consumer);
        let sequences = RefCell::new(BTreeSet::new());
        until(TIMEOUT, || async {
            let batch = consumer
                .pull(100, Duration::from_millis(300))
                .await
                .unwrap();
            for delivery in &batch.deliveries {
                sequences.borrow_mut().insert(delivery.message.sequence);
                consumer.acknowledge(delivery, TIMEOUT).await.unwrap();
            }
            match consumer.position().await {
                Ok((_, 0, 0)) => Probe::Ready(()),
                position => Probe::Pending(format!("{position:?}")),
            }
        })
        .await
        .unwrap();
        sequences.into_inner()
    }

    /// Moves the leader of a stream away from the node with the only replica of a consumer.
    pub(crate) async fn move_leader_away_from(&self, stream: &str, consumer: &str) {
        let consumer = self.connection.consumer(stream, consumer);
        until(TIMEOUT, || async {
            let info = self.connection.stream_info(stream).await;
            let leader = info.ok().and_then(|info| info.leader().map(str::to_owned));
            let consumer_node = consumer.leader().await.ok().flatten();
            match (leader, consumer_node) {
                (Some(leader), Some(node)) if leader != node => Probe::Ready(()),
                (Some(leader), Some(_)) => {
                    let response = self.cluster.step_down_stream(stream).await;
                    Probe::Pending(format!("{leader} has both; step-down: {response:?}"))
                }
                other => Probe::Pending(format!("{other:?}")),
            }
        })
        .await
        .unwrap();
    }

    /// Waits until this number of nodes have a complete replica of a stream.
    pub(crate) async fn wait_replicas(&self, stream: &str, replicas: usize) {
        let account = &self.cluster.credentials().account;
        let leader = self.connection.stream_info(stream).await.unwrap().state;
        until(TIMEOUT, || async {
            let mut found = Vec::new();
            for node in self.cluster.running() {
                let view = node.monitor().unwrap().jetstream().await.unwrap();
                found.extend(view.stream(account, stream));
            }
            let is_complete = |replica: &lifeboat_harness::StreamState| {
                (replica.messages, replica.first_seq, replica.last_seq)
                    == (leader.messages, leader.first_seq, leader.last_seq)
            };
            if found.len() == replicas && found.iter().all(is_complete) {
                Probe::Ready(())
            } else {
                Probe::Pending(format!("{found:?}"))
            }
        })
        .await
        .unwrap();
    }

    /// Backs up a stream, and checks the files of the backup.
    pub(crate) async fn back_up(&self, stream: &str, name: &str) -> BackupSummary {
        let (options, target) = (BackupOptions::default(), self.path(name));
        let info = self.connection.stream_info(stream).await.unwrap();
        let summary = back_up_stream(&self.connection, stream, &target, options, Arc::new(()))
            .await
            .unwrap();
        assert_eq!(summary.directory, target);
        let manifest = &summary.manifest;
        let layout = BackupLayout::at(&target);
        let archive_name = match self.format() {
            ArchiveFormat::Message => "stream.arc.s2",
            ArchiveFormat::Block => "stream.tar.s2",
        };
        let mut names = crate::support::entries(&target);
        names.retain(|name| name != "lifeboat-sources.json");
        names.sort();
        let mut expected = vec!["backup.json", "lifeboat.json", archive_name];
        if names.len() > expected.len() {
            assert!(self.resets_consumers(), "{summary:?}");
            expected.insert(1, "lifeboat-consumers.json");
        }
        assert_eq!(names, expected);
        let archive = fs::read(target.join(archive_name)).unwrap();
        assert_eq!(manifest.format, self.format());
        assert_eq!(manifest.archive_bytes, archive.len() as u64);
        assert_eq!(manifest.archive_sha256, sha256(&archive));
        assert_eq!(manifest.messages, info.state.messages);
        assert_eq!(manifest.first_sequence, info.state.first_seq);
        assert_eq!(manifest.last_sequence, info.state.last_seq);
        assert_eq!(manifest.consumers.len(), info.state.consumer_count);
        assert_eq!(
            manifest.server.as_ref(),
            Some(&self.cluster.binary().version)
        );
        assert_eq!(manifest.notes.as_ref(), Some(&summary.notes));
        let mut expected = serde_json::to_value(manifest).unwrap();
        expected["start_sequence"] = json!(info.state.last_seq);
        let written = read_json(&layout.manifest());
        assert_eq!(
            written["origin"]["account"],
            self.cluster.credentials().account
        );
        for field in ["origin", "origin_sha256"] {
            expected[field] = written[field].clone();
        }
        assert_eq!(written, expected);
        let metadata = read_json(&layout.metadata());
        assert_eq!(
            strip_server_metadata(metadata["config"].clone()),
            strip_server_metadata(info.config)
        );
        assert_eq!(metadata["state"]["messages"], info.state.messages);
        assert_eq!(metadata["state"]["last_seq"], info.state.last_seq);
        summary
    }

    /// Deletes a stream, and waits until it is deleted.
    pub(crate) async fn delete_stream(&self, stream: &str) {
        delete_stream(&self.connection, stream, TIMEOUT)
            .await
            .unwrap();
    }

    /// Restores a backup.
    pub(crate) async fn restore(&self, backup: &Path, replicas: Option<usize>) -> RestoreSummary {
        let options = restore_options(replicas);
        restore_stream(&self.connection, backup, &options, &(), pending())
            .await
            .unwrap()
    }

    /// Whether the name of a stream is free.
    pub(crate) async fn is_name_free(&self, stream: &str) -> bool {
        let names = self.api("STREAM.NAMES", &json!({})).await.unwrap();
        let mut names = names["streams"].as_array().into_iter().flatten();
        let info = self.connection.stream_info(stream).await;
        info.is_err_and(|error| error.is_stream_not_found()) && names.all(|name| name != stream)
    }

    /// Returns the options with which the program connects to this cluster.
    pub(crate) fn connect_arguments(&self) -> Vec<String> {
        let user = self.cluster.credentials();
        let servers = self.cluster.client_urls().join(",");
        let connect = [
            "--server",
            &servers,
            "--user",
            &user.user,
            "--password",
            &user.password,
        ];
        connect.map(str::to_owned).to_vec()
    }

    /// Runs the program with this cluster.
    pub(crate) fn call(&self, arguments: &[&str]) -> Called {
        let connect = self.connect_arguments();
        let connect: Vec<&str> = connect.iter().map(String::as_str).collect();
        let lifeboat = Lifeboat::new();
        lifeboat.call(&[arguments, &["--no-progress"], &connect].concat())
    }

    /// Runs the program without a server.
    pub(crate) fn call_offline(&self, arguments: &[&str]) -> Called {
        Lifeboat::new().call(arguments)
    }

    /// Runs `backup stream`.
    pub(crate) fn call_backup(&self, stream: &str, target: &Path) -> Called {
        self.call(&["backup", "stream", stream, target.to_str().unwrap()])
    }

    /// Runs `restore stream`.
    pub(crate) fn call_restore(&self, backup: &Path, options: &[&str]) -> Called {
        let arguments = ["restore", "stream", backup.to_str().unwrap()];
        self.call(&[&arguments, options].concat())
    }
}

/// Prints information about a test. The test runner shows it on request.
pub(crate) fn log(text: &str) {
    println!("{text}");
}

/// Returns restore options with another number of replicas.
pub(crate) fn restore_options(replicas: Option<usize>) -> RestoreOptions {
    RestoreOptions {
        overrides: Overrides {
            replicas,
            ..Overrides::default()
        },
        ..RestoreOptions::default()
    }
}

/// Removes the metadata that servers add to a configuration.
pub(crate) fn strip_server_metadata(mut config: Value) -> Value {
    if let Some(metadata) = config["metadata"].as_object_mut() {
        metadata.retain(|key, _| !key.starts_with("_nats."));
    }
    config
}

/// Returns 60 messages: with and without headers, with empty, binary and large payloads, and with subjects that
/// are not ASCII. The archive of the large ones has several chunks.
fn sample_messages() -> Vec<(String, Option<HeaderMap>, Bytes)> {
    let mut random = fastrand::Rng::with_seed(7);
    let mut messages = Vec::new();
    for number in 0..60_u32 {
        let subject = match number % 4 {
            0 => format!("{STREAM}.größe.日本"),
            1 => format!("{STREAM}.a.{number}"),
            _ => format!("{STREAM}.a"),
        };
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Msg-Id", format!("id-{number}"));
        headers.append("X-Twice", "one");
        headers.append("X-Twice", "two, with: a colon");
        headers.insert("X-Words", "größer 🛟");
        headers.insert("X-Empty", "");
        let payload = match number % 5 {
            0 => Bytes::new(),
            1 => (0..=u8::MAX).collect(),
            2 => Bytes::from(format!("text {number} größer 🛟")),
            3 if number % 3 == 0 => {
                let mut payload = vec![0; 400 << 10];
                random.fill(&mut payload);
                payload.into()
            }
            _ => Bytes::from_static(b"\r\n\0NATSARC1 +ACK\r\n"),
        };
        messages.push((subject, (number % 3 != 0).then_some(headers), payload));
    }
    messages
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    let digest = Sha256::digest(bytes);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Edits a JSON file.
pub(crate) fn edit_json(path: &Path, edit: impl FnOnce(&mut Value)) {
    let mut value = read_json(path);
    edit(&mut value);
    fs::write(path, value.to_string()).unwrap();
}
