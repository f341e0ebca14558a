//! A bare client: it publishes and consumes, and records and checks nothing.

use std::time::{Duration, Instant};

use async_nats::jetstream::{self, Context, stream};
use async_nats::{ConnectOptions, HeaderMap};
use bytes::Bytes;
use futures_util::StreamExt as _;
use lifeboat_harness::Cluster;

/// Connects to a cluster, and creates the stream `S`.
pub(crate) async fn create_stream(cluster: &Cluster, replicas: usize) -> (Context, stream::Stream) {
    let user = cluster.credentials();
    let options = ConnectOptions::with_user_and_password(user.user.clone(), user.password.clone());
    let mut context = jetstream::new(options.connect(cluster.client_urls()).await.unwrap());
    context.set_timeout(Duration::from_secs(60));
    let config = stream::Config {
        name: String::from("S"),
        subjects: vec![String::from("s")],
        num_replicas: replicas,
        ..stream::Config::default()
    };
    let stream = context.create_stream(config).await.unwrap();
    (context, stream)
}

/// Publishes messages of 1 KiB with ids, until there are enough or the time is over. Returns how many were acknowledged.
pub(crate) async fn publish(
    context: &Context,
    most: usize,
    time: Duration,
    in_flight: usize,
) -> usize {
    let payload = Bytes::from_iter(std::iter::repeat_with(|| fastrand::u8(..)).take(1024));
    let (began, first) = (Instant::now(), fastrand::u32(..) as usize);
    let numbers = (first..).take(most).take_while(|_| began.elapsed() < time);
    let acks = futures_util::stream::iter(numbers).map(async |number| {
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Msg-Id", number.to_string());
        let sent = context.publish_with_headers("s", headers, payload.clone());
        sent.await.unwrap().await.unwrap();
    });
    acks.buffer_unordered(in_flight).count().await
}
