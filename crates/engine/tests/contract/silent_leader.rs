//! A leader that dies directly after its stream was read causes no false alarm.

use lifeboat_engine::internal::backup::{AccountOptions, BackupOptions};
use lifeboat_model::internal::NameFilter;
use serde_json::json;

use crate::case::Body;
use crate::message::Message;
use crate::points::Points;
use crate::proxy::{Proxy, Trigger};
use crate::servers::Servers;

#[tokio::test(flavor = "multi_thread")]
async fn evictions_during_a_point_are_explained_without_the_leader() {
    let (servers, directory) = (Servers::start(None, 1).await, tempfile::tempdir().unwrap());
    let config = json!({ "name": "S", "max_msgs": 10 });
    let created = servers.client.api("STREAM.CREATE.S", &config).await;
    created.unwrap();
    // The last request about a stream is that for the names of its consumers.
    let consumer = json!({ "stream_name": "S", "config": { "durable_name": "C" } });
    let created = servers.client.api("CONSUMER.CREATE.S.C", &consumer).await;
    created.unwrap();
    let publish = async |ids: std::ops::Range<u32>| {
        for id in ids {
            let message = Message::new(id, String::from("S"), Body::Short);
            servers.client.publish(&message).await.unwrap().unwrap();
        }
    };
    let options = AccountOptions {
        names: NameFilter::default(),
        jobs: 1,
        resume: false,
        stream: BackupOptions::default(),
    };
    let points = Points::create(directory.path(), options).await;
    publish(0..10).await;
    let direct = servers.connect_engine(servers.url()).await.unwrap();
    points.add(&direct).await.unwrap();
    publish(10..11).await;

    let after = |call: &str, others| Trigger::After(format!("$JS.API.{call}"), others);
    // A point ends with two requests about the account.
    let triggers = vec![after("STREAM.INFO.S", 0), after("CONSUMER.NAMES.S", 2)];
    let mut proxy = Proxy::start(&servers.url(), triggers).await;
    let connection = servers.connect_engine(proxy.url.clone()).await.unwrap();
    let interfere = async {
        let held = proxy.holds.recv().await.unwrap();
        publish(11..15).await;
        drop(held);
        let _silence = proxy.holds.recv().await;
        std::future::pending().await
    };
    let round = tokio::select! {
        round = points.add(&connection) => round.unwrap(),
        never = interfere => never,
    };
    assert_eq!(round.incidents, []);
    assert!(round.missing.is_empty(), "{:?}", round.missing);
}
