//! Restores wait until the servers have loaded an account from its JWT.

use async_nats::ConnectOptions;
use futures_util::StreamExt as _;
use lifeboat_client::internal::{ConnectSettings, Connection, KeyFile, Login};
use lifeboat_engine::internal::backup::TargetAccount;
use lifeboat_harness::Cluster;

const LOADING_REQUEST: &str = "$SYS.REQ.ACCOUNT.PING.CONNZ";

/// A connection can outlive its servers, and their successors have not loaded the account.
#[tokio::test]
async fn each_plan_waits_for_the_servers() {
    let cluster = Cluster::builder().operator().start().await.unwrap();
    let creds = cluster.credentials().creds.clone().unwrap();
    let url = cluster.client_urls().remove(0);
    let options = ConnectOptions::with_credentials(&creds).unwrap();
    let observer = options.connect(&url).await.unwrap();
    let requests = observer.subscribe(LOADING_REQUEST).await.unwrap();
    observer.request("$JS.API.INFO", "".into()).await.unwrap();
    let settings = ConnectSettings {
        servers: vec![url],
        login: Login::Credentials(KeyFile::Text(creds)),
        ..ConnectSettings::default()
    };
    let connection = Connection::open(&settings).await.unwrap();

    TargetAccount::fetch(&connection).await.unwrap();
    TargetAccount::fetch(&connection).await.unwrap();

    // A message without a reply subject marks the end.
    observer.publish(LOADING_REQUEST, "".into()).await.unwrap();
    let requests = requests.take_while(|message| std::future::ready(message.reply.is_some()));
    assert_eq!(requests.count().await, 2);
}
