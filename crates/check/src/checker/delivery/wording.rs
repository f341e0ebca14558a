//! Turns the problems of a service into findings: the harm, the mistake, and the remedy.

use std::fmt;

use super::problem::{Cause, Example, Gap, Harm, Problem, Problems, PublisherMistake};
use crate::checker::draft::Draft;
use crate::checker::index::ServiceIndex;
use crate::history::{DeliveryGuarantee, PullState};
use crate::model::FindingKind;
use lifeboat_model::internal::count;

pub(super) fn add_findings(
    problems: &Problems<'_>,
    expected: DeliveryGuarantee,
    index: &ServiceIndex<'_>,
    report: &mut Draft,
) {
    let allows_repeats = expected == DeliveryGuarantee::AtLeastOnce;
    for problem in &problems.list {
        let mut out = match &problem.example {
            Some(example) => report.about(example.part.clone()),
            None => report.drill(),
        };
        let text = match problem.cause.hint_for_tests().filter(|_| !index.has_orders) {
            Some(hint) => format!("{problem}. {hint}"),
            None => problem.to_string(),
        };
        if let Some(kind) = problem.harm.failure(expected) {
            out.fail(kind, &text);
        } else if problem.harm == Harm::Unselected {
            out.mention(FindingKind::OutOfScope, &text);
        } else if problem.harm == Harm::Unknown
            || (problem.harm == Harm::PossibleRepeat && !allows_repeats)
        {
            out.not_checked(&text);
        }
    }
}

impl Cause<'_> {
    /// How a test that makes its own reports can show that the service is right.
    fn hint_for_tests(&self) -> Option<&'static str> {
        if matches!(
            self,
            Self::Publisher(
                PublisherMistake::NoRetry { .. } | PublisherMistake::TooFewRetries { .. }
            )
        ) {
            Some(
                "If your service reports such a failure to its caller, pass the other messages to `accepted`",
            )
        } else {
            (*self == Self::Terminated)
                .then_some("If the message is invalid, include it in `processed`")
        }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NeverStored | Self::Refused => "never stored",
            Self::StoredAgain => "stored twice",
            Self::Endangered => "given up too early",
            Self::GivenUp | Self::Dropped => "given up",
            Self::Fatal => "fatal to the service",
            Self::Waiting => "still waiting at the end",
            Self::NotProcessed => "acknowledged, but not processed",
            Self::NeverDone => "accepted, but not processed",
            Self::ProcessedAgain => "processed twice",
            Self::Overtaken => "processed out of order",
            Self::Overdue => "delivered again while a worker still had it",
            Self::Replayed => "delivered again from the start",
            Self::Unselected => "offered to no worker",
            Self::PossibleRepeat => "possibly stored twice",
            Self::Unknown => "not checked",
        })
    }
}

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.messages == 1 { "was" } else { "were" };
        let harm = self.harm;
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
        if let Some(id) = self.order.or(self.id) {
            write!(f, " with ID {}", id.escape_debug())?;
        }
        self.sequences
            .first()
            .map_or(Ok(()), |sequence| write!(f, " at sequence {sequence}"))
    }
}

impl fmt::Display for Cause<'_> {
    #[rustfmt::skip]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Publisher(mistake) => mistake.fmt(f),
            Self::Gap(gap) => gap.fmt(f),
            Self::LateConsumer => write!(f, "The consumer was created after the publish, and its deliver_policy or the stream's retention left the message out. \
                Create the consumer before the first publish"),
            Self::NoFilter => write!(f, "The filter of no consumer selects that subject"),
            Self::StoppedPulling(PullState::BeforeReconnect) => write!(f, "The worker takes no messages. It has reconnected, but has sent no pull request since. \
                A pull request ends with its connection, so send a new one"),
            Self::StoppedPulling(PullState::Status(status)) => write!(f, "The worker takes no messages. Its last pull request ended with the status {status}, and it sent no other. \
                Let its loop continue after a timeout or an error"),
            Self::StoppedPulling(PullState::WithoutExpiry) => write!(f, "The worker takes no messages. Its last pull request has no expiry, so it waits for ever after a lost delivery or a restart. \
                Give each pull request a timeout"),
            Self::BlockedByPoison => write!(f, "The work of one message always fails, and that has stopped the others. \
                Limit its attempts, and then terminate it or move it to another stream"),
            Self::FailedWithPoison => write!(f, "It failed together with another message whose work always fails, as in one batch. \
                After an error, try each message alone"),
            Self::CrashLoop(exits) => write!(f, "The service exited {exits} times, and each restart brought the message back. \
                Catch the error, and terminate the message or move it to another stream"),
            Self::NoDeadLetter(stream) => write!(f, "Its work always fails, and the service has published no dead letter to its stream {stream}. \
                Publish one at the last delivery"),
            Self::RetriesWithinOutage => write!(f, "All its deliveries fell into a short outage of a dependency. \
                Give each NAK a delay, so that the attempts outlast the restart of a database"),
            Self::NoWorker => write!(f, "No consumer of the service selects the message. Check its subject, and the filter of the consumer"),
            Self::ConsumerDeleted => write!(f, "The service deleted its own consumer, as some libraries do when they unsubscribe or drain. \
                Create the consumer separately, and only bind to it"),
            Self::NotRecreated => write!(f, "The consumer was deleted, and the service did not create it again. Create it again after that error, or exit"),
            Self::CrashAfterAck => write!(f, "The worker acknowledged it before the work, and then ended. Acknowledge afterwards"),
            Self::TakenForRepeat => write!(f, "The first attempt did not finish, and the worker acknowledged the next one without the work. \
                If it marks a message as done before the work, mark it in the same transaction, or afterwards"),
            Self::AckBeforePublish => write!(f, "The worker acknowledged the message without the onward message that other orders have. \
                Acknowledge only after a stream has acknowledged the onward message, also for a repeat"),
            Self::CrashAfterWork => write!(f, "The worker crashed after the work and before its acknowledgement, and the next one repeated the work. \
                Only an idempotent dependency prevents that: use a unique key, or store the ID in the transaction of the work"),
            Self::SlowJob(wait) => write!(f, "The job outlasted the ack_wait of {wait:?}, so the message was delivered again, and both deliveries were done. \
                Report long jobs as in progress, and make the work idempotent"),
            Self::Prefetch(wait) => write!(f, "The worker took more messages than it can finish within the ack_wait of {wait:?}. \
                Fetch fewer at once, lower max_ack_pending, or report the waiting ones as in progress"),
            Self::Backoff(wait) => write!(f, "The first value of backoff replaces ack_wait, so the worker has only {wait:?}. \
                Begin backoff with the longest time that a message can take, or delay retries with a NAK"),
            Self::LateRedelivery => write!(f, "The message came again after a later one of its subject. \
                Set max_ack_pending to 1, or let the worker skip sequences below the last one that it has applied. The report has to list the work in its order, too"),
            Self::ConcurrentWork => write!(f, "The messages arrived in order, but the service worked on several at once. \
                Process each subject in one place, or set max_ack_pending to 1. The report has to list the work in its order, too"),
            Self::BucketWorkMissing => write!(f, "The reported work lacks it. \
                If the service watches a bucket, let it watch again after an error or a reconnect, and load the current values"),
            Self::BucketWorkRepeated => write!(f, "The reported work has it twice. \
                A write that timed out can have succeeded, so read the key again and look for the ID before a retry"),
            Self::NotReconnected => write!(f, "A client lost its connection, and did not reconnect. Allow reconnects without a limit"),
            Self::NotAcknowledged => write!(f, "The worker received messages, and never acknowledged them. \
                Acknowledge each message after its work, also if it is a repeat"),
            Self::StoppedFetching => write!(f, "The worker takes no messages. Check that it runs, and let its loop continue after a timeout or an error"),
            Self::NotAwaited => write!(f, "The worker ended before it had finished. Call `wait_consumed` while your service runs"),
            Self::Terminated => write!(f, "The worker terminated the delivery. After a temporary error, respond with a NAK instead"),
            Self::MaxDeliver(limit) => write!(f, "The consumer reached its max_deliver of {limit}. \
                Raise or remove that limit, because a lost delivery counts too"),
            Self::AckPolicy(policy) => write!(f, "With the ack_policy {policy}, the consumer does not repeat a lost delivery. Use the policy explicit"),
            Self::StreamLimits => write!(f, "The stream removed messages before the worker was done. Raise its max_age, max_bytes, max_msgs or max_msgs_per_subject"),
            Self::EphemeralConsumer => write!(f, "The consumer is not durable, so its position ends with an outage. Give the consumer a durable name"),
            Self::ConsumerInMemory => write!(f, "The consumer is kept in memory, so a restart clears its position. Remove mem_storage"),
            Self::ConsumerExpires => write!(f, "The consumer has lost its position. An outage can outlast its inactive_threshold, so remove that setting"),
            Self::ConsumerLost => write!(f, "The consumer has lost its position. Give it three replicas, and do not delete it when a worker restarts"),
            Self::UnexplainedOmission => write!(f, "The worker acknowledged it, and the recording does not show why the work is missing. \
                Do not acknowledge a message, or mark it as done, before the work has succeeded"),
            Self::AckBeforeCall => write!(f, "The worker acknowledged it before the work, and a call then failed. Acknowledge afterwards"),
            Self::IgnoredFailure => write!(f, "A call failed, and the worker acknowledged the message anyway. Respond with a NAK after an error, and do not acknowledge before the work has succeeded"),
            Self::NotIdempotent => write!(f, "The worker received a message again, and repeated the work. \
                Make the work idempotent: derive a unique key or an idempotency key from the message, or store its ID in the transaction of the work"),
            Self::RepeatedCall => write!(f, "A call lost its response, and the worker or its library repeated it. \
                Give the call an idempotency key, or do not repeat it"),
            Self::LateDeadLetter => write!(f, "The worker finished the message before a stream had acknowledged its dead letter, so an error or a crash loses both. \
                Publish the dead letter with JetStream first, and wait for its acknowledgement"),
            Self::StoredTwice => write!(f, "The publisher has stored the message twice, and the worker did both. Give all attempts the same Nats-Msg-Id"),
            Self::RepeatedInReport => write!(f, "The consumer delivered the message only once, so the worker has repeated a call itself, or the report has too many items. \
                Report each piece of work once; with several workers, report the work of each `consumer` separately"),
        }
    }
}

impl fmt::Display for PublisherMistake<'_> {
    #[rustfmt::skip]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAckRequested => write!(f, "The client published without asking for an acknowledgement. \
                Use the publish of JetStream, wait for its acknowledgement, and retry after an error"),
            Self::NoRetry { error } => write!(f, "The publish failed ({error}), and the client did not repeat it. \
                Check the result of each publish, also of an asynchronous one, and retry with the same Nats-Msg-Id"),
            Self::TooFewRetries { error } => write!(f, "Every attempt of the publish failed ({error}), and the client stopped. \
                Check the result of each publish, and retry for longer: an election can take ten seconds"),
            Self::NeverSent { order } => {
                let example = order.map_or_else(String::new, |id| format!(", such as {}", id.escape_debug()));
                write!(f, "The service accepted messages that it never sent to a stream{example}. \
                    Accept a message only after a stream has acknowledged it. With an outbox, mark its row as sent only then")
            }
            Self::NoStream { subject } => write!(f, "No stream listens on {}. Correct the subject, and check the result of each publish", subject.escape_debug()),
            Self::ReusedId => write!(f, "The client used one Nats-Msg-Id for different payloads, so the stream discarded them as duplicates. \
                Give each message its own ID"),
            Self::RetryWithoutId => write!(f, "The client repeated a publish after a timeout, without a Nats-Msg-Id. Set that header"),
            Self::RetryWithNewId => write!(f, "The client repeated a publish with a new Nats-Msg-Id. Keep the ID for all attempts"),
            Self::ShortDuplicateWindow => write!(f, "The client repeated a publish with the same Nats-Msg-Id, which the stream no longer had. \
                Make duplicate_window longer than all retries"),
            Self::ResultWithoutStableId => write!(f, "A worker received a message again, and published its result again. \
                Derive the Nats-Msg-Id of the result from that message"),
            Self::ForgottenId => write!(f, "The client repeated a publish with the same Nats-Msg-Id, but a restart clears the IDs of messages that workers have removed. \
                No duplicate_window prevents that. Make the worker idempotent, or use the retention limits"),
            Self::OrderSentAgain => write!(f, "The client sent the same ID again in another message, and the worker did both. \
                Give all attempts the same Nats-Msg-Id, or let the worker skip known IDs"),
        }
    }
}

impl fmt::Display for Gap {
    #[rustfmt::skip]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoReport => write!(f, "A bucket shows no work. Report the work of the service"),
            Self::EmptyReport => write!(f, "The command that lists the work printed no ID of this drill. \
                Check that it prints a line with the ID of each order that is done; its output is in commands/ of the artifacts"),
            Self::EqualPayloads => write!(f, "Several messages have the same payload, so a repeat looks like another message. \
                Set a Nats-Msg-Id that all attempts share, and give each message of the test its own payload"),
            Self::Unseen => write!(f, "The publish got no acknowledgement, and the stream can have stored and removed the message. \
                Keep the stream and its messages until the drill ends"),
            Self::LateWork => write!(f, "The worker acknowledged after the test had reported its work. Call `wait_consumed` before `processed`"),
            Self::UnknownItems(method) => write!(f, "The items of `{method}` match no recorded message. \
                Pass the exact payload of each message, or an ID that its payload or its headers contain, and check the name of a `consumer`"),
        }
    }
}
