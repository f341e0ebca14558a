//! Turns the problems of a service into findings: the harm, the mistake, and the remedy.

use std::fmt;

use super::problem::{Cause, Example, Harm, Problem, Problems};
use crate::checker::draft::Draft;
use crate::history::DeliveryGuarantee;
use crate::model::FindingKind;
use lifeboat_archive::model::count;

const ACCEPTED_HINT: &str =
    "If your service reports such a failure to its caller, pass the other messages to `accepted`";

pub(super) fn add_findings(
    problems: &Problems<'_>,
    expected: DeliveryGuarantee,
    report: &mut Draft,
) {
    let allows_repeats = expected == DeliveryGuarantee::AtLeastOnce;
    for problem in &problems.0 {
        let mut out = match &problem.example {
            Some(example) => report.about(example.part.clone()),
            None => report.drill(),
        };
        let text = problem.to_string();
        match problem.harm {
            Harm::Refused => {}
            Harm::StoredAgain | Harm::ProcessedAgain | Harm::Replayed | Harm::PossibleRepeat
                if allows_repeats => {}
            Harm::StoredAgain => out.fail(FindingKind::Duplicated, &text),
            Harm::ProcessedAgain | Harm::Replayed => out.fail(FindingKind::Redelivered, &text),
            Harm::NeverStored => out.fail(FindingKind::AppLost, &text),
            Harm::GivenUp | Harm::NotProcessed => out.fail(FindingKind::Undelivered, &text),
            Harm::Waiting => out.fail(FindingKind::AppStalled, &text),
            Harm::Unselected => out.mention(FindingKind::OutOfScope, &text),
            Harm::Unknown | Harm::PossibleRepeat => out.not_checked(&text),
        }
    }
}

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.messages == 1 { "was" } else { "were" };
        let harm = match self.harm {
            Harm::NeverStored | Harm::Refused => "never stored",
            Harm::StoredAgain => "stored twice",
            Harm::GivenUp => "given up",
            Harm::Waiting => "still waiting at the end",
            Harm::NotProcessed => "acknowledged, but not processed",
            Harm::ProcessedAgain => "processed twice",
            Harm::Replayed => "delivered again from the start",
            Harm::Unselected => "offered to no worker",
            Harm::PossibleRepeat => "possibly stored twice",
            Harm::Unknown => "not checked",
        };
        write!(f, "{} {verb} {harm}", count(self.messages, "message"))?;
        if let Some(example) = &self.example {
            write!(f, " ({example})")?;
        }
        write!(f, ". {}", self.cause)
    }
}

impl fmt::Display for Example<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.subject.escape_debug())?;
        if let Some(id) = self.id {
            write!(f, " with ID {}", id.escape_debug())?;
        }
        self.sequence
            .map_or(Ok(()), |sequence| write!(f, " at sequence {sequence}"))
    }
}

impl fmt::Display for Cause<'_> {
    #[rustfmt::skip]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAckRequested => write!(f, "The client published without asking for an acknowledgement. \
                Use the publish of JetStream, wait for its acknowledgement, and retry after an error"),
            Self::NoRetry { error } => write!(f, "The publish failed ({error}), and the client did not repeat it. \
                Check the result of each publish, also of an asynchronous one, and retry with the same Nats-Msg-Id. {ACCEPTED_HINT}"),
            Self::TooFewRetries { error } => write!(f, "Every attempt of the publish failed ({error}), and the client stopped. \
                Check the result of each publish, and retry for longer: an election can take ten seconds. {ACCEPTED_HINT}"),
            Self::NeverSent => write!(f, "The service accepted messages that it never sent to a stream: a subject was wrong, or a closed connection lost its buffer. \
                Accept a message only after the stream has acknowledged it"),
            Self::NoStream { subject } => write!(f, "No stream listens on {}. Correct the subject, and check the result of each publish", subject.escape_debug()),
            Self::LateConsumer => write!(f, "The consumer was created after the publish, and its deliver_policy or the stream's retention left the message out. \
                Create the consumer before the first publish"),
            Self::NoFilter => write!(f, "The filter of no consumer selects that subject"),
            Self::ReusedId => write!(f, "The client used one Nats-Msg-Id for different payloads, so the stream discarded them as duplicates. \
                Give each message its own ID"),
            Self::RetryWithoutId => write!(f, "The client repeated a publish after a timeout, without a Nats-Msg-Id. Set that header"),
            Self::RetryWithNewId => write!(f, "The client repeated a publish with a new Nats-Msg-Id. Keep the ID for all attempts"),
            Self::ShortDuplicateWindow => write!(f, "The client repeated a publish with the same Nats-Msg-Id, which the stream no longer had. \
                Make duplicate_window longer than all retries"),
            Self::ResultWithoutStableId => write!(f, "A worker received a message again, and published its result again. \
                Derive the Nats-Msg-Id of the result from that message"),
            Self::NotReconnected => write!(f, "A client lost its connection, and did not reconnect. Allow reconnects without a limit"),
            Self::NotAcknowledged => write!(f, "The worker received messages, and never acknowledged them. \
                Acknowledge each message after its work, also if it is a repeat"),
            Self::StoppedFetching => write!(f, "The worker takes no messages. Check that it runs, and let its loop continue after a timeout or an error"),
            Self::NotAwaited => write!(f, "The worker ended before it had finished. Call `wait_consumed` while your service runs"),
            Self::Terminated => write!(f, "The worker terminated the delivery. After a temporary error, respond with a NAK instead. \
                If the message is invalid, include it in `processed`"),
            Self::MaxDeliver(limit) => write!(f, "The consumer reached its max_deliver of {limit}. \
                Raise or remove that limit, because a lost delivery counts too"),
            Self::AckPolicy(policy) => write!(f, "With the ack_policy {policy}, the consumer does not repeat a lost delivery. Use the policy explicit"),
            Self::StreamLimits => write!(f, "The stream removed messages before the worker was done. Raise its max_age, max_bytes, max_msgs or max_msgs_per_subject"),
            Self::EphemeralConsumer => write!(f, "The consumer is not durable, so its position ends with an outage. Give the consumer a durable name"),
            Self::ConsumerInMemory => write!(f, "The consumer is kept in memory, so a restart clears its position. Remove mem_storage"),
            Self::ConsumerExpires => write!(f, "The consumer has lost its position. An outage can outlast its inactive_threshold, so remove that setting"),
            Self::ConsumerLost => write!(f, "The consumer has lost its position. Give it three replicas, and do not delete it when a worker restarts"),
            Self::AckBeforeWork => write!(f, "The worker acknowledged before the work, ignored its failure, or took the message for a repeat. \
                Acknowledge a message, and mark it as done, only after the work has succeeded"),
            Self::NotIdempotent => write!(f, "The worker received a message again, and repeated the work. \
                Make the worker idempotent: store the message's ID with its result, and skip known IDs"),
            Self::RepeatedInReport => write!(f, "The consumer delivered the message only once. \
                Report each piece of work once; with several workers, name the `consumer` in `processed`"),
            Self::EqualPayloads => write!(f, "Several messages have the same payload, so a repeat looks like another message. \
                Set a Nats-Msg-Id that all attempts share, and give each message of the test its own payload"),
            Self::Unseen => write!(f, "The publish got no acknowledgement, and the stream can have stored and removed the message. \
                Keep the stream and its messages until the drill ends"),
            Self::LateWork => write!(f, "The worker acknowledged after the test had reported its work. Call `wait_consumed` before `processed`"),
            Self::UnknownItems(method) => write!(f, "The items of `{method}` match no recorded message. \
                Pass the exact payload or the Nats-Msg-Id of each message, and check the name of a `consumer`"),
        }
    }
}
