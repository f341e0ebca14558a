//! Applies random operations to streams and to a model of them. A restored stream has to match the model at the time
//! of its backup, also if the server was killed before, or the stream was itself restored. `PROPTEST_CASES` is the
//! number of cases for each server version.
//!
//! The contract test of the engine covers consumers, memory storage and concurrent clients.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bytes::Bytes;
use lifeboat_client::internal::StreamState;
use lifeboat_wait::{Probe, until};
use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseError, TestRunner};
use rstest::rstest;
use serde_json::{Value, json};

use crate::support::context::{TIMEOUT, TestContext, log};

const SUBJECTS: u8 = 4;

/// An operation on a stream.
#[derive(Debug, Clone)]
enum Step {
    Publish {
        subject: u8,
        count: u8,
        bytes: u16,
    },
    /// Deletes the message with this index, modulo their number.
    Delete {
        index: usize,
    },
    Purge {
        subject: Option<u8>,
        keep: u8,
    },
    /// Backs up the stream, with small or large chunks.
    BackUp {
        small: bool,
    },
    /// Deletes the stream and restores the last backup.
    Restore,
    /// Kills the server and starts it again.
    Kill,
}

/// The limits and the storage of a stream.
#[derive(Debug, Clone, Copy)]
struct Limits {
    messages: Option<u64>,
    per_subject: Option<u64>,
    compressed: bool,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (0..SUBJECTS, 1..30_u8, 0..3000_u16)
            .prop_map(|(subject, count, bytes)| Step::Publish { subject, count, bytes }),
        4 => any::<usize>().prop_map(|index| Step::Delete { index }),
        1 => (prop::option::of(0..SUBJECTS), 0..8_u8)
            .prop_map(|(subject, keep)| Step::Purge { subject, keep }),
        2 => any::<bool>().prop_map(|small| Step::BackUp { small }),
        2 => Just(Step::Restore),
        1 => Just(Step::Kill),
    ];
    prop::collection::vec(step, 4..24)
}

fn limits() -> impl Strategy<Value = Limits> {
    (
        prop::option::of(1..60_u64),
        prop::option::of(1..20_u64),
        any::<bool>(),
    )
        .prop_map(|(messages, per_subject, compressed)| Limits {
            messages,
            per_subject,
            compressed,
        })
}

/// The expected messages of a stream.
#[derive(Debug, Clone, Default)]
struct Model {
    messages: BTreeMap<u64, (String, Bytes)>,
    last_sequence: u64,
}

impl Model {
    fn publish(&mut self, subject: &str, payload: Bytes, limits: Limits) {
        self.last_sequence += 1;
        self.messages
            .insert(self.last_sequence, (subject.to_owned(), payload));
        if let Some(limit) = limits.per_subject {
            let same = self
                .messages
                .iter()
                .filter(|(_, message)| message.0 == subject);
            let same: Vec<u64> = same.map(|(sequence, _)| *sequence).collect();
            let excess = same.len().saturating_sub(usize::try_from(limit).unwrap());
            for sequence in &same[..excess] {
                self.messages.remove(sequence);
            }
        }
        while limits
            .messages
            .is_some_and(|limit| self.messages.len() as u64 > limit)
        {
            self.messages.pop_first();
        }
    }

    fn purge(&mut self, subject: Option<&str>) {
        self.messages
            .retain(|_, message| subject.is_some_and(|subject| message.0 != subject));
    }
}

/// A backup, and the expected content.
struct Saved {
    path: PathBuf,
    model: Model,
}

/// A stream under test.
struct StreamTest<'a> {
    context: &'a TestContext,
    stream: String,
    limits: Limits,
    model: Model,
    saved: Option<Saved>,
    payloads: u64,
}

impl StreamTest<'_> {
    async fn create(&self) {
        let mut config = json!({ "allow_direct": true });
        if let Some(limit) = self.limits.messages {
            config["max_msgs"] = json!(limit);
        }
        if let Some(limit) = self.limits.per_subject {
            config["max_msgs_per_subject"] = json!(limit);
        }
        if self.limits.compressed {
            config["compression"] = json!("s2");
        }
        self.context.create_stream(&self.stream, 1, &config).await;
    }

    fn subject(&self, number: u8) -> String {
        format!("{}.s{number}", self.stream)
    }

    async fn run(&mut self, step: &Step) {
        match *step {
            Step::Publish {
                subject,
                count,
                bytes,
            } => self.publish(subject, count, bytes).await,
            Step::Delete { index } => self.delete(index).await,
            Step::Purge { subject, keep } => self.purge(subject, keep).await,
            Step::BackUp { small } => self.back_up(small).await,
            Step::Restore => self.restore().await,
            Step::Kill => self.kill().await,
        }
    }

    async fn publish(&mut self, subject: u8, count: u8, bytes: u16) {
        let subject = self.subject(subject);
        for _ in 0..count {
            self.payloads += 1;
            let mut payload = vec![b'.'; usize::from(bytes)];
            payload.extend(self.payloads.to_le_bytes());
            let payload = Bytes::from(payload);
            let response = self
                .context
                .client
                .request(subject.clone(), payload.clone())
                .await;
            let response: Value = serde_json::from_slice(&response.unwrap().payload).unwrap();
            self.model.publish(&subject, payload, self.limits);
            assert_eq!(response["seq"], self.model.last_sequence, "{response}");
        }
    }

    async fn delete(&mut self, index: usize) {
        if self.model.messages.is_empty() {
            return;
        }
        let index = index % self.model.messages.len();
        let sequence = *self.model.messages.keys().nth(index).unwrap();
        let call = format!("STREAM.MSG.DELETE.{}", self.stream);
        self.context
            .api(&call, &json!({ "seq": sequence }))
            .await
            .unwrap();
        self.model.messages.remove(&sequence);
    }

    async fn purge(&mut self, subject: Option<u8>, keep: u8) {
        let subject = subject.map(|number| self.subject(number));
        let mut body = json!({});
        if let Some(subject) = &subject {
            body["filter"] = json!(subject);
        }
        if keep > 0 {
            body["keep"] = json!(keep);
        }
        let call = format!("STREAM.PURGE.{}", self.stream);
        self.context.api(&call, &body).await.unwrap();
        if keep > 0 {
            // Depending on the version, `keep` counts messages or sequences.
            self.update_model().await;
        } else {
            self.model.purge(subject.as_deref());
        }
    }

    async fn back_up(&mut self, small: bool) {
        let path = self
            .context
            .path(&format!("{}-{}", self.stream, self.payloads));
        let _removed = std::fs::remove_dir_all(&path);
        let target = path.to_str().unwrap();
        let mut arguments = vec!["backup", "stream", &self.stream, target];
        if small {
            arguments.extend(["--chunk-size", "1KiB", "--window-size", "4KiB"]);
        }
        let _backup = self.context.call(&arguments).expect_code(0);
        self.saved = Some(Saved {
            path,
            model: self.model.clone(),
        });
    }

    async fn restore(&mut self) {
        let Some(saved) = &self.saved else {
            return;
        };
        self.context.delete_stream(&self.stream).await;
        let target = saved.path.to_str().unwrap();
        let _restored = self
            .context
            .call(&["restore", "stream", target])
            .expect_code(0);
        self.model = saved.model.clone();
        self.compare().await;
    }

    async fn kill(&mut self) {
        let nodes = self.context.cluster.nodes();
        nodes[0].kill().await.unwrap();
        nodes[0].start().await.unwrap();
        until(TIMEOUT, || async {
            match self.context.connection.stream_info(&self.stream).await {
                Ok(_) => Probe::Ready(()),
                Err(error) => Probe::Pending(error.to_string()),
            }
        })
        .await
        .unwrap();
        // Deletions may be lost, depending on the version. The test does not cover that.
        self.update_model().await;
    }

    /// Sets the model to the current messages of the stream.
    async fn update_model(&mut self) {
        let content = self.context.content(&self.stream).await;
        self.model.last_sequence = content.state.last_seq;
        let messages = content.messages.into_iter();
        self.model.messages = messages
            .map(|message| (message.sequence, (message.subject, message.payload)))
            .collect();
    }

    async fn compare(&self) {
        let content = self.context.content(&self.stream).await;
        // Each payload ends with a unique number.
        let short = |payload: &Bytes| {
            let end = payload[payload.len() - 8..].try_into().unwrap();
            (payload.len(), u64::from_le_bytes(end))
        };
        let found = content.messages.iter();
        let found: Vec<_> = found
            .map(|message| (message.sequence, &*message.subject, short(&message.payload)))
            .collect();
        let expected = self.model.messages.iter();
        let expected: Vec<_> = expected
            .map(|(sequence, (subject, payload))| (*sequence, &**subject, short(payload)))
            .collect();
        assert_eq!(found, expected);
        let StreamState { last_seq, .. } = content.state;
        assert_eq!(last_seq, self.model.last_sequence);
    }
}

#[rstest]
#[test]
#[ignore = "slow"]
fn a_restored_stream_matches_the_model(
    #[values("2.10.26", "2.12.8", "2.14.6", "2.15.1")] version: &str,
) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let context = runtime.block_on(TestContext::start_version(1, version));
    let requested = std::env::var("PROPTEST_CASES").ok();
    let cases = requested.and_then(|text| text.parse().ok()).unwrap_or(3);
    let mut runner = TestRunner::new(Config {
        cases,
        rng_seed: crate::properties::seed(),
        max_shrink_iters: 40,
        // Some failures take half a minute each. The test has to end before its time limit, to print the input.
        max_shrink_time: 90_000,
        failure_persistence: None,
        ..Config::default()
    });
    let number = std::cell::Cell::new(0_u32);
    let outcome = runner.run(&(limits(), steps()), |(limits, mut steps)| {
        number.set(number.get() + 1);
        // Every case ends with a backup and its restore.
        steps.extend([Step::BackUp { small: false }, Step::Restore]);
        let test = async {
            let mut test = StreamTest {
                context: &context,
                stream: format!("S{}", number.get()),
                limits,
                model: Model::default(),
                saved: None,
                payloads: 0,
            };
            test.create().await;
            for step in &steps {
                test.run(step).await;
            }
            let stream = test.stream.clone();
            context.delete_stream(&stream).await;
        };
        let done = std::panic::AssertUnwindSafe(|| runtime.block_on(test));
        std::panic::catch_unwind(done).map_err(|panic| {
            let text = panic.downcast_ref::<String>().cloned();
            TestCaseError::fail(text.unwrap_or_else(|| String::from("a panic")))
        })
    });
    log(&format!("{version}: {} cases", number.get()));
    if let Err(error) = outcome {
        panic!("{version}: {error}");
    }
}
