//! Breaks real servers, and checks that a triage finds the cases of each recording.

use std::fs;
use std::path::Path;
use std::time::Duration;

use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_harness::{Cluster, ClusterBuilder, Credentials, Runtime};
use lifeboat_wait::{Probe, until};
use semver::Version;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::format::Recording;
use super::{
    DELETED_STREAM, LOST_SERVER, REMOVED_REPLICA, Scene, cases_of, directory_of, options_in,
};
use crate::run::conclude;
use crate::situation::Situation;
use lifeboat_client::internal::{ConnectSettings, Connection, Login, OutgoingMessage};
use lifeboat_engine::internal::survey::SystemConnection;
use lifeboat_engine::internal::system::{Logins, SystemOptions, back_up_system};

const TIMEOUT: Duration = Duration::from_secs(90);

struct Stage {
    cluster: Cluster,
    scratch: TempDir,
}

impl Stage {
    async fn start(builder: ClusterBuilder) -> Self {
        let scratch = TempDir::new().unwrap();
        let builder = builder.runtime(Runtime::Process).temp_dir(scratch.path());
        let cluster = builder.start().await.unwrap();
        Self { cluster, scratch }
    }

    fn settings(&self, user: &Credentials) -> ConnectSettings {
        ConnectSettings {
            servers: self.cluster.reachable_urls(),
            login: Login::Password {
                user: user.user.clone(),
                password: user.password.clone(),
            },
            ..ConnectSettings::default()
        }
    }

    async fn client(&self) -> Connection {
        Connection::open(&self.settings(self.cluster.credentials()))
            .await
            .unwrap()
    }

    async fn logins(&self) -> (SystemConnection, Logins) {
        let (source, mut logins) = (LoginSource::Context(String::from("app")), Logins::default());
        logins
            .add(source, self.settings(self.cluster.credentials()))
            .await
            .unwrap();
        let system = self.settings(self.cluster.system_credentials());
        (SystemConnection::open(&system, None).await.unwrap(), logins)
    }

    /// Creates a stream. Unless it is a copy, it gets 20 messages.
    async fn create(&self, name: &str, mut config: Value) {
        let client = self.client().await;
        config["name"] = json!(name);
        let info = client.create_stream(name, &config).await.unwrap();

        let message = OutgoingMessage {
            subject: name.to_owned(),
            headers: Vec::new(),
            payload: "order".into(),
        };
        for _ in (0..20).filter(|_| !info.settings().is_copy()) {
            client.publish(&message, TIMEOUT).await.unwrap();
        }
    }

    /// Repeats the triage while the servers notice what has happened.
    async fn expect(&self, scene: Scene, lost: &[String]) {
        let observed = until(TIMEOUT, || async {
            let (system, logins) = self.logins().await;
            let mut options = options_in(self.scratch.path(), &system.origin(), lost.to_vec());
            options.logins = logins;

            let situation = match Situation::observe(&system, &options).await {
                Ok(situation) => situation,
                Err(error) => return Probe::Pending(error.to_string()),
            };
            let triage = conclude(&situation, &options);
            match cases_of(&triage) == scene.1 {
                true => Probe::Ready(situation),
                false => Probe::Pending(format!("{:?}", triage.streams)),
            }
        });
        let situation = observed.await.unwrap();

        if std::env::var("LIFEBOAT_RECORD").is_ok_and(|value| value == "1") {
            let directory = directory_of(scene);
            let _absent = fs::remove_dir_all(&directory);
            fs::create_dir_all(&directory).unwrap();
            copy_tree(
                &self.scratch.path().join("backup"),
                &directory.join("backup"),
            );
            Recording::write(situation, self.scratch.path(), &directory);
        }
    }
}

fn copy_tree(from: &Path, to: &Path) {
    if from.is_file() {
        fs::copy(from, to).unwrap();
    } else if from.is_dir() {
        fs::create_dir(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            copy_tree(&entry.path(), &to.join(entry.file_name()));
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn deleted_stream_and_stalled_source() {
    let stage = Stage::start(Cluster::builder().nodes(1)).await;
    stage.create("LOST", json!({})).await;
    let ((system, logins), path) = (stage.logins().await, stage.scratch.path().join("backup"));
    back_up_system(&system, &logins, &path, &SystemOptions::default(), &())
        .await
        .unwrap();

    stage.create("ORDERS", json!({})).await;
    stage
        .create("MIRROR", json!({ "mirror": { "name": "ORDERS" } }))
        .await;
    let full = json!({ "sources": [{ "name": "ORDERS" }], "max_msgs": 5, "discard": "new" });
    stage.create("FULL", full).await;
    stage.client().await.delete_stream("LOST").await.unwrap();
    stage.expect(DELETED_STREAM, &[]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn removed_replica_on_three_nodes() {
    let stage = Stage::start(Cluster::builder().nodes(3).version(Version::new(2, 12, 8))).await;
    stage.create("ORDERS", json!({ "num_replicas": 3 })).await;

    // Without a spare server, this version reports an error, and removes the replica all the same.
    let info = stage.client().await.leader_info("ORDERS").await.unwrap();
    let _refused = stage
        .cluster
        .stream_peer_remove("ORDERS", info.followers()[0])
        .await;
    stage.expect(REMOVED_REPLICA, &[]).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn lost_server_of_three_nodes() {
    let stage = Stage::start(Cluster::builder().nodes(3)).await;
    stage.create("ORDERS", json!({ "num_replicas": 3 })).await;
    stage.create("SINGLE", json!({})).await;

    let lost = stage
        .cluster
        .wait_stream_leader("SINGLE", TIMEOUT)
        .await
        .unwrap();
    stage.cluster.node(&lost).kill().await.unwrap();
    stage.expect(LOST_SERVER, &[lost]).await;
}
