//! Runs a case in a lab, where a client outside of the drill changes the account between the steps.

use std::time::Duration;

use async_nats::{Client, ConnectOptions};
use futures_util::StreamExt as _;
use lifeboat_wait::{Probe, until};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::support::{Called, Lifeboat};
use Action::{Acknowledge, Api, Consumer, Drained, Peek, Program, Publish, Recreate, Step, Update};

const WITHIN: Duration = Duration::from_secs(30);

/// What a runbook does. All except `Step` happen outside of the lab. Texts with braces are JSON.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    /// A step of the scenario.
    Step(&'static str),
    /// A request to the JetStream API.
    Api(&'static str, &'static str),
    /// Changes fields of a stream.
    Update(&'static str, &'static str),
    /// Deletes a consumer of `ORDERS`, and creates it with other fields.
    Consumer(&'static str, &'static str),
    /// Deletes `ORDERS`, and creates it and `billing` with the same configurations.
    Recreate,
    /// Publishes this number of equal messages without an id, as an application would.
    Publish(u64),
    /// Pulls a message of `audit`.
    Peek,
    /// Pulls and acknowledges a message of `audit`.
    Acknowledge,
    /// Waits until `billing` has acknowledged all messages.
    Drained,
    /// Runs the program with these arguments against the lab.
    Program(&'static str),
}

/// Starts a lab, carries out the actions, and returns the output of `lab down --json`.
#[tokio::main]
pub(super) async fn run(lifeboat: &Lifeboat, scenario: &str, actions: &[Action]) -> Called {
    let lab = Lab::up(lifeboat, scenario).await;
    for action in actions {
        lab.carry_out(*action).await;
    }
    lifeboat.call(&["lab", "down", "--json"])
}

fn parse(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

/// A lab that ends with the test, and a client outside of it.
struct Lab<'a> {
    lifeboat: &'a Lifeboat,
    /// The server, the user and the password.
    access: [String; 3],
    client: Client,
}

impl<'a> Lab<'a> {
    async fn up(lifeboat: &'a Lifeboat, scenario: &str) -> Self {
        let up = lifeboat.call(&["lab", "up", "--scenario", scenario, "--json"]);
        let up = up.expect_code(0).json();
        let access = [&up["unrecorded_urls"][0], &up["user"], &up["password"]];
        let access = access.map(|text| text.as_str().unwrap().to_owned());
        let [url, user, password] = access.clone();
        let options = ConnectOptions::with_user_and_password(user, password);
        Self {
            lifeboat,
            access,
            client: options.connect(url).await.unwrap(),
        }
    }

    async fn carry_out(&self, action: Action) {
        match action {
            Step(_) => drop(self.lifeboat.call(&["lab", "next"]).expect_code(0)),
            Api(call, body) => drop(self.api(call, body).await),
            Update(stream, fields) => {
                let config = self.config(&format!("STREAM.INFO.{stream}"), fields).await;
                let call = format!("STREAM.UPDATE.{stream}");
                self.api(&call, &config.to_string()).await;
            }
            Consumer(name, fields) => {
                let call = format!("CONSUMER.INFO.ORDERS.{name}");
                let config = self.config(&call, fields).await;
                let call = format!("CONSUMER.DELETE.ORDERS.{name}");
                self.api(&call, "").await;
                self.create_consumer(name, &config).await;
            }
            Recreate => {
                let stream = self.config("STREAM.INFO.ORDERS", "{}").await;
                let consumer = self.config("CONSUMER.INFO.ORDERS.billing", "{}").await;
                self.api("STREAM.DELETE.ORDERS", "").await;
                self.api("STREAM.CREATE.ORDERS", &stream.to_string()).await;
                self.create_consumer("billing", &consumer).await;
            }
            Peek | Acknowledge => {
                let next = "$JS.API.CONSUMER.MSG.NEXT.ORDERS.audit";
                // The message has its own subject, so it is no response to a request.
                let inbox = self.client.new_inbox();
                let mut messages = self.client.subscribe(inbox.clone()).await.unwrap();
                let pull = self.client.publish_with_reply(next, inbox, "1".into());
                pull.await.unwrap();
                let message = timeout(WITHIN, messages.next()).await.unwrap().unwrap();
                if matches!(action, Acknowledge) {
                    let ack = self.client.request(message.reply.unwrap(), "+ACK".into());
                    ack.await.unwrap();
                }
            }
            Publish(messages) => {
                for _ in 0..messages {
                    let response = self.client.request("orders.new", "{}".into()).await;
                    let ack = parse(std::str::from_utf8(&response.unwrap().payload).unwrap());
                    assert!(ack["seq"].is_u64(), "{ack}");
                }
            }
            Drained => self.wait_until_drained().await,
            Program(arguments) => {
                let [url, user, password] = &self.access;
                let access = ["--server", url, "--user", user, "--password", password];
                let arguments: Vec<_> = arguments.split(' ').chain(access).collect();
                let _done = self.lifeboat.call(&arguments).expect_code(0);
            }
        }
    }

    async fn api(&self, call: &str, body: &str) -> Value {
        let subject = format!("$JS.API.{call}");
        let response = self.client.request(subject, body.to_owned().into()).await;
        let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
        assert_eq!(response["error"], Value::Null, "{call}");
        response
    }

    /// Returns the configuration in the response to a call, with other values of some fields.
    async fn config(&self, call: &str, fields: &str) -> Value {
        let mut config = self.api(call, "").await["config"].take();
        for (field, value) in parse(fields).as_object().unwrap() {
            config[field] = value.clone();
        }
        config
    }

    async fn create_consumer(&self, name: &str, config: &Value) {
        let body = json!({ "stream_name": "ORDERS", "config": config });
        let call = format!("CONSUMER.DURABLE.CREATE.ORDERS.{name}");
        self.api(&call, &body.to_string()).await;
    }

    async fn wait_until_drained(&self) {
        let drained = until(WITHIN, || async {
            let info = self.api("CONSUMER.INFO.ORDERS.billing", "").await;
            match info["ack_floor"]["stream_seq"].as_u64() {
                Some(100) => Probe::Ready(()),
                floor => Probe::Pending(format!("the ack floor is {floor:?}")),
            }
        });
        drained.await.unwrap();
    }
}

impl Drop for Lab<'_> {
    fn drop(&mut self) {
        // It may have ended already.
        let _ended = self.lifeboat.call(&["lab", "down", "--discard"]);
    }
}
