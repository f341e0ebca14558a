//! The operations that create and change streams, and publish to them.

use std::io;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use serde_json::{Value, json};

use super::Session;
use crate::answer::{Answer, SEQUENCES};
use crate::client::Request;
use crate::operation::{COPY, Fields, Kind, Operation, is_header};

/// A message that expires after a second is gone by then.
const TIMER_FIRED: Duration = Duration::from_millis(1600);
/// A restarted source connects within a second.
const COPIED_WITHIN: Duration = Duration::from_secs(3);
const COPY_QUIET: Duration = Duration::from_millis(25);
const COMMIT: &str = "Nats-Batch-Commit";
const STAYS_OPEN: &str = "stays_open";
/// After the last stream of an account is deleted, a server removes two parent directories in the background. Each removal
/// can fail the creation of the next stream with this error.
const STORE_NOT_CREATED: u32 = 10049;
/// A new meta leader takes a server for offline until it has its statistics, and then rejects a replicated stream with this error.
const NO_SUITABLE_PEERS: u32 = 10005;
/// Servers send their statistics every few seconds after their start.
const STATISTICS_WITHIN: Duration = Duration::from_secs(15);
const PLACEMENT_PAUSE: Duration = Duration::from_millis(100);
const CREATE_ATTEMPTS: usize = 3;

pub(super) struct Batch {
    id: usize,
    messages: usize,
}

impl Session {
    pub(super) async fn create_stream(&mut self, fields: Fields) -> io::Result<()> {
        let mut config = self.base_config(self.stream);
        config.insert(
            String::from("subjects"),
            json!(["a", "b", "c", "a.>", "b.>"]),
        );

        for _ in 0..CREATE_ATTEMPTS {
            self.create_on_online_peers(&config, &fields).await?;
            if self.answer.error() != Some(&json!(STORE_NOT_CREATED)) {
                break;
            }
        }
        Ok(())
    }

    async fn create_on_online_peers(&mut self, config: &Fields, fields: &Fields) -> io::Result<()> {
        let started = Instant::now();
        loop {
            self.answer = Answer::default();
            self.put_stream("CREATE", config.clone(), fields.clone())
                .await?;

            let is_peer_offline = self.answer.error() == Some(&json!(NO_SUITABLE_PEERS))
                && self.answer.remark.contains("peer offline");
            if !is_peer_offline || started.elapsed() > STATISTICS_WITHIN {
                return Ok(());
            }
            pause_for(PLACEMENT_PAUSE).await;
        }
    }

    pub(super) async fn put_stream(
        &mut self,
        verb: &str,
        mut config: Fields,
        changes: Fields,
    ) -> io::Result<()> {
        config.extend(changes);
        if self
            .call(&format!("STREAM.{verb}.{}", self.stream), json!(config))
            .await?
            .is_some()
        {
            self.config = config;
        }
        Ok(())
    }

    pub(super) async fn create_copy(&mut self, kind: Kind, mut upstream: Fields) -> io::Result<()> {
        upstream.insert(String::from("name"), json!(self.stream));
        let mut config = json!(self.base_config(COPY));
        match kind == Kind::CreateMirror {
            true => config["mirror"] = json!(upstream),
            false => config["sources"] = json!([upstream]),
        }
        self.has_copy |= self
            .call(&format!("STREAM.CREATE.{COPY}"), config)
            .await?
            .is_some();
        self.wait_for_copy().await
    }

    fn base_config(&self, name: &str) -> Fields {
        let storage = if self.conditions.in_memory {
            "memory"
        } else {
            "file"
        };
        let fields = [
            ("name", json!(name)),
            ("storage", json!(storage)),
            ("num_replicas", json!(self.conditions.replicas())),
        ];
        fields
            .into_iter()
            .map(|(field, value)| (field.to_owned(), value))
            .collect()
    }

    /// Waits until the copy is connected and at rest. One that is stuck shows in its messages.
    pub(super) async fn wait_for_copy(&mut self) -> io::Result<()> {
        let started = Instant::now();
        let mut former_state = None;
        while self.has_copy && started.elapsed() < COPIED_WITHIN {
            let info = self
                .look_up(&format!("STREAM.INFO.{COPY}"), Value::Null)
                .await?;
            let link = info.get("mirror").unwrap_or(&info["sources"][0]);
            let state = link["active"].as_u64().map(|_| info["state"].clone());
            if state.is_some() && state == former_state {
                break;
            }
            former_state = state;
            pause_for(COPY_QUIET).await;
        }
        Ok(())
    }

    pub(super) async fn publish(&mut self, operation: &Operation) -> io::Result<()> {
        let count = operation.number("count").unwrap_or(1);
        for position in 1..=count {
            self.published += 1;
            let mut request = message_of(operation, self.published);
            if operation.kind == Kind::PublishBatch {
                let commits = position == count && !operation.fields.contains_key(STAYS_OPEN);
                let commit = commits.then(|| operation.text(COMMIT).unwrap_or("1"));
                request.headers.extend(self.extend_batch(commit));
            }

            let response = self.send(request).await?;
            let Some(acknowledgement) = self.accept(&response) else {
                if operation.kind == Kind::PublishBatch {
                    self.open_batch = None;
                }
                break;
            };
            if let Some(sequence) = acknowledgement.get("seq") {
                self.answer.push(SEQUENCES, sequence.clone());
            }
            if acknowledgement["duplicate"] == true {
                self.answer.remark = String::from("duplicate");
            }
        }

        if operation.kind == Kind::PublishTimed {
            pause_for(TIMER_FIRED).await;
        }
        self.add_republished();
        Ok(())
    }

    /// Returns the headers that add the current message to the open batch, or to a new one.
    fn extend_batch(&mut self, commit: Option<&str>) -> Vec<String> {
        let mut batch = self.open_batch.take().unwrap_or(Batch {
            id: self.published - 1,
            messages: 0,
        });
        batch.messages += 1;

        let mut headers = vec![
            format!("Nats-Batch-Id: batch{}", batch.id),
            format!("Nats-Batch-Sequence: {}", batch.messages),
        ];
        match commit {
            Some(value) => headers.push(format!("{COMMIT}: {value}")),
            None => self.open_batch = Some(batch),
        }
        headers
    }
}

fn message_of(operation: &Operation, number: usize) -> Request {
    let headers = operation
        .fields
        .iter()
        .filter(|(field, _)| is_header(field) && *field != COMMIT);
    let headers = headers.map(|(name, value)| {
        format!(
            "{name}: {}",
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned)
        )
    });
    let number = number.to_string();
    Request {
        subject: operation.text("subject").unwrap_or("a").to_owned(),
        headers: headers.collect(),
        body: match operation.number("size") {
            Some(0) => String::new(),
            Some(size) => " ".repeat(size.saturating_sub(number.len())) + &number,
            None => number,
        },
    }
}
