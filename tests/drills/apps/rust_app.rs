//! An application with async-nats. A test starts its own program again to run it.

use std::time::Duration;

use async_nats::jetstream::consumer::push;
use async_nats::jetstream::{self, Context, stream};
use async_nats::{ConnectOptions, ServerAddr};
use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;

/// Returns the command that runs the application.
pub(crate) fn command() -> String {
    let program = std::env::current_exe().unwrap();
    let test = "drills::apps::rust_app::child_with_application";
    let words = [
        program.to_str().unwrap(),
        "--ignored",
        "--nocapture",
        "--exact",
        test,
    ];
    shlex::try_join(words).unwrap()
}

/// Publishes to ORDERS and to a stream of its own, and receives the orders from a push consumer, until it is stopped.
#[tokio::test]
#[ignore = "other tests run this in a child process"]
async fn child_with_application() {
    let address: ServerAddr = std::env::var("NATS_URL").unwrap().parse().unwrap();
    let login = [address.username(), address.password()];
    let [user, password] = login.map(|part| part.unwrap().to_owned());
    let options = ConnectOptions::with_user_and_password(user, password);
    let options = options.reconnect_delay_callback(|_| Duration::from_millis(100));
    let context = jetstream::new(options.connect(address).await.unwrap());
    tokio::join!(publish(&context), consume(&context));
}

async fn publish(context: &Context) {
    for number in 0..=u64::MAX {
        let attempt = async {
            let audit = stream::Config {
                name: String::from("AUDIT"),
                subjects: vec![String::from("audit")],
                ..stream::Config::default()
            };
            context.get_or_create_stream(audit).await.ok()?;
            for subject in ["audit", "orders.new"] {
                let sent = context.publish(subject, number.to_string().into()).await;
                sent.ok()?.await.ok()?;
            }
            Some(())
        };
        let _stored = attempt.await;
        pause_for(Duration::from_millis(10)).await;
    }
}

async fn consume(context: &Context) {
    let config = push::Config {
        durable_name: Some(String::from("pushed")),
        deliver_subject: String::from("deliveries"),
        ..push::Config::default()
    };
    let consumer = context.create_consumer_on_stream(config, "ORDERS").await;
    let mut messages = consumer.unwrap().messages().await.unwrap();
    while let Some(message) = messages.next().await {
        if let Ok(message) = message {
            let _sent = message.ack().await;
        }
    }
}
