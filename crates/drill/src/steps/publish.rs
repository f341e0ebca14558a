//! Publishes messages in addition to the workload.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::prelude::*;
use crate::environment::{ANSWER_WITHIN, BULK_IN_FLIGHT, MAX_REPUBLISHED, Publisher, RETRY_DELAY};
use lifeboat_client::internal::OutgoingMessage;
use lifeboat_model::internal::count;
use lifeboat_spec::internal::{Config, MessageForm, PublishMode, merge};

const MAX_MESSAGES: u64 = 10_000_000;
const WITHIN: Duration = Duration::from_secs(120);
/// How long a stream detects duplicates by default (`StreamDefaultDuplicatesWindow` in the server's `stream.go`).
const DUPLICATE_WINDOW: Duration = Duration::from_secs(120);

/// Publish messages until all are acknowledged
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Publish {
    /// Stream to publish to
    stream: At<String>,
    /// Number of messages
    #[schemars(range(min = 1, max = MAX_MESSAGES))]
    messages: At<u64>,
    /// Publish the first acknowledged messages again, at most 10,000; the stream has to detect them as duplicates
    #[serde(default)]
    again: bool,
    /// Let clients compete with compare-and-set; the workload does not publish to the stream meanwhile [default: as in `[workload]`]
    #[serde(default)]
    compare_and_set: bool,
    /// Publish atomic batches of this many messages; `messages` is rounded up to whole ones [default: as in `[workload]`]
    #[schemars(range(min = 2, max = 1000))]
    batch: Option<At<u64>>,
    /// Subject of the messages; each `*` stands for `a`, `b` and `c` in turn [default: those of the workload]
    subject: Option<At<String>>,
    /// Headers of each message: your own, `Nats-Rollup`, `Nats-TTL` and `Nats-Expected-*`
    #[serde(default)]
    headers: Config,
    /// The stream has to reject a message
    #[serde(default)]
    fails: bool,
}

impl Publish {
    fn form(&self) -> Result<MessageForm> {
        MessageForm::new(self.subject.as_ref(), &self.headers)
    }

    /// Whether the messages are sent singly, and a rejection ends the step.
    fn takes_no_rejection(&self) -> bool {
        self.fails || !self.headers.is_empty()
    }

    fn header_names(&self) -> String {
        Vec::from_iter(self.headers.keys().map(|name| name.as_str())).join(", ")
    }
}

impl fmt::Display for Publish {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (stream, messages) = (&self.stream, &self.messages);
        if self.again {
            write!(f, "publish the first {messages} messages to {stream} again")
        } else {
            write!(f, "publish {} to {stream}", count(**messages, "message"))?;
            if let Some(subject) = &self.subject {
                write!(f, " on {subject}")?;
            }
            if !self.headers.is_empty() {
                write!(f, " with {}", self.header_names())?;
            }
            match &self.batch {
                Some(batch) => write!(f, " in batches of {batch}"),
                None if self.compare_and_set => f.write_str(" with compare-and-set"),
                None => Ok(()),
            }
        }
    }
}

impl Action for Publish {
    const WEIGHT: usize = 2;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        let max = if self.again {
            MAX_REPUBLISHED as u64
        } else {
            MAX_MESSAGES
        };
        self.messages.in_range(1..=max, "messages")?;
        if self.again && (self.compare_and_set || self.batch.is_some()) {
            let message = "`again` repeats ordinary messages: remove `compare_and_set` and `batch`";
            return Err(self.messages.error(message));
        }
        if self.takes_no_rejection() && (self.again || self.compare_and_set || self.batch.is_some())
        {
            let message = "`headers` and `fails` apply to ordinary messages: remove `again`, `compare_and_set` and `batch`";
            return Err(self.messages.error(message));
        }
        scope.published_stream(&self.stream)?;
        let form = self.form()?;
        scope.effects.deletes_messages |= form.removes_messages();
        if let Some(subject) = &self.subject {
            scope.publish_to(&self.stream, subject, &form.subjects)?;
        }
        scope.publish_mode(&self.stream, self.compare_and_set, self.batch.as_ref())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut publisher = context.any_publisher(&self.stream)?;
        publisher.customization.form =
            Arc::new(self.form().map_err(|error| not_run(error.message))?);
        let messages = *self.messages;
        if self.again {
            let messages = usize::try_from(messages).unwrap_or(MAX_REPUBLISHED);
            return publish_again(context, &publisher, messages).await;
        }
        let mode = PublishMode::resolve(self.compare_and_set, self.batch.as_ref(), 0);
        let mode = mode.ok().filter(|mode| *mode != PublishMode::Append);
        let mut mode = mode.unwrap_or_else(|| publisher.mode());
        if self.takes_no_rejection() {
            mode = PublishMode::Append;
            publisher.customization.stop_at_rejection();
        }
        if matches!(mode, PublishMode::Batch(_)) {
            publisher.check_batch_support().map_err(not_run)?;
        }
        // Large numbers get a second for each thousand.
        let within = WITHIN.max(Duration::from_millis(messages));
        let acknowledged = publisher.publish_many(mode, messages, within).await;
        if let Some(reason) = publisher.customization.rejection() {
            return Err(failed(reason));
        }
        if acknowledged >= messages {
            return Ok(());
        }
        Err(not_run(format!(
            "{acknowledged} of {messages} messages were acknowledged within {within:?}"
        )))
    }

    fn must_fail(&self) -> bool {
        self.fails
    }

    fn fault(&self) -> Option<String> {
        (!self.headers.is_empty()).then(|| format!("publish {}", self.header_names()))
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_quorum()?;
        plan.acknowledge();
        if plan.subjects.is_some() {
            return draw_with_subject(plan);
        }
        let messages = plan.choose(&[50, 300, 1000]);
        Some(json!({ "stream": ClusterPlan::STREAM, "messages": messages }))
    }
}

fn draw_with_subject(plan: &mut ClusterPlan) -> Option<Value> {
    let subjects = plan.require_subjects()?;
    let subject = subjects.subject();
    let mut kinds = vec![
        json!({ "messages": 1 }),
        json!({ "messages": 3 }),
        json!({ "messages": 10 }),
        json!({ "messages": 30 }),
        json!({ "messages": 100 }),
        json!({ "messages": 4, "compare_and_set": true }),
        json!({ "messages": 2, "headers": { "Nats-Expected-Stream": ClusterPlan::STREAM } }),
    ];
    if subjects.allows_rollups {
        kinds.extend([
            json!({ "messages": 1, "headers": { "Nats-Rollup": "sub" } }),
            json!({ "messages": 3, "headers": { "Nats-Rollup": "sub" } }),
            json!({ "messages": 1, "headers": { "Nats-Rollup": "all" } }),
        ]);
    }
    let kind = plan.choose(&kinds);
    // Without a subject, each filter gets messages.
    let subject = plan.choose(&[true, true, true, false]).then_some(subject);
    let mut step = json!({ "stream": ClusterPlan::STREAM, "subject": subject });
    merge(&mut step, kind);
    Some(step)
}

/// Publishes the first acknowledged messages again, as a client does whose acknowledgements were lost.
async fn publish_again(
    context: &DrillContext<'_>,
    publisher: &Publisher,
    messages: usize,
) -> Outcome {
    let (first, acknowledged_at) = publisher.first_messages(messages);
    if first.len() < messages {
        let count = first.len();
        return Err(not_run(format!(
            "only {count} messages were acknowledged so far"
        )));
    }
    let window = duplicate_window(context, publisher);
    let is_over = || acknowledged_at.is_some_and(|at| at.elapsed() > window);
    let too_late = || not_run(format!("the duplicate window of {window:?} has passed"));
    // Otherwise the stream would store the messages twice, as it should.
    if is_over() {
        return Err(too_late());
    }
    let last_error = Mutex::new(String::new());
    let mut publishing = futures_util::stream::iter(first.iter().enumerate())
        .map(|(number, message)| publish_until_answered(publisher, number, message, &last_error))
        .buffer_unordered(BULK_IN_FLIGHT);
    let (mut answered, mut stored) = (0, 0);
    let all = async {
        while let Some(is_duplicate) = publishing.next().await {
            answered += 1;
            stored += u64::from(!is_duplicate);
        }
    };
    let is_in_time = timeout(WITHIN, all).await.is_ok();
    if stored > 0 {
        if is_over() {
            return Err(too_late());
        }
        return Err(failed(format!(
            "the stream stored {stored} of {answered} duplicates again"
        )));
    }
    if !is_in_time {
        let last = last_error.lock();
        return Err(not_run(format!(
            "{answered} of {messages} messages were answered within {WITHIN:?}; last seen: {last}"
        )));
    }
    context.note(format!("all {messages} were detected as duplicates"));
    Ok(())
}

/// Returns the window that the server gave the stream. Its configuration can limit the default.
fn duplicate_window(context: &DrillContext<'_>, publisher: &Publisher) -> Duration {
    let window = (context.intent.lock()).field(publisher.stream(), "duplicate_window");
    let window = window.as_ref().and_then(serde_json::Value::as_u64);
    let window = window.filter(|window| *window > 0);
    window.map_or(DUPLICATE_WINDOW, Duration::from_nanos)
}

/// Publishes a message until a server responds. Returns whether it was a duplicate. Each message starts with
/// another client.
async fn publish_until_answered(
    publisher: &Publisher,
    number: usize,
    message: &OutgoingMessage,
    last_error: &Mutex<String>,
) -> bool {
    loop {
        let clients = publisher.clients().publishing();
        let first = number % clients.len().max(1);
        for client in clients[first..].iter().chain(&clients[..first]) {
            match client.publish(message, ANSWER_WITHIN).await {
                Ok(acknowledged) => return acknowledged.duplicate,
                Err(error) => {
                    *last_error.lock() = error.to_string();
                }
            }
        }
        pause_for(RETRY_DELAY).await;
    }
}
