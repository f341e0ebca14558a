//! What has gone wrong with the messages of a service, and which mistake the recording shows.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::checker::finding::Part;
use crate::checker::index::Attempt;
use crate::checker::state::{Journey, Sending};
use crate::history::{DeliveryGuarantee, PullState};
use crate::model::FindingKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    NeverStored,
    StoredAgain,
    GivenUp,
    Waiting,
    NotProcessed,
    /// The work of an accepted order is missing, and no acknowledgement shows who had the order.
    NeverDone,
    ProcessedAgain,
    /// The message was processed after a later one of its subject.
    Overtaken,
    /// The message waited so long in a backlog that it was delivered again while a worker still had it.
    Overdue,
    /// A consumer has lost its position, and delivered the message again.
    Replayed,
    /// The service exits whenever it gets the message.
    Fatal,
    /// The work of the message always fails, and the worker has kept it nowhere.
    Dropped,
    /// The same would have happened after a fault at its dead letter.
    Endangered,
    /// The message was never stored, and the service has reported that to its caller.
    Refused,
    /// No worker selects the message, which can be meant for another service.
    Unselected,
    /// The message is either a repeat, or another one with the same content.
    PossibleRepeat,
    Unknown,
}

impl Harm {
    /// The kind of its finding, if it fails a drill.
    pub(super) fn failure(self, expected: DeliveryGuarantee) -> Option<FindingKind> {
        let forbids_repeats = expected != DeliveryGuarantee::AtLeastOnce;
        let forbids_losses = expected != DeliveryGuarantee::AtMostOnce;
        match self {
            Self::StoredAgain => forbids_repeats.then_some(FindingKind::Duplicated),
            Self::ProcessedAgain | Self::Replayed => {
                forbids_repeats.then_some(FindingKind::Redelivered)
            }
            Self::Overdue => Some(FindingKind::Redelivered),
            Self::Overtaken => Some(FindingKind::Reordered),
            Self::NeverStored => forbids_losses.then_some(FindingKind::AppLost),
            Self::GivenUp
            | Self::NotProcessed
            | Self::NeverDone
            | Self::Dropped
            | Self::Endangered => forbids_losses.then_some(FindingKind::Undelivered),
            Self::Fatal => Some(FindingKind::AppExited),
            Self::Waiting => Some(FindingKind::AppStalled),
            Self::Refused | Self::Unselected | Self::PossibleRepeat | Self::Unknown => None,
        }
    }

    /// Whether it explains why the work of a message is missing.
    pub(super) fn is_omission(self) -> bool {
        matches!(
            self,
            Self::NeverStored | Self::GivenUp | Self::Waiting | Self::NotProcessed
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause<'a> {
    Publisher(PublisherMistake<'a>),
    LateConsumer,
    NoFilter,
    NotReconnected,
    NotAcknowledged,
    StoppedFetching,
    StoppedPulling(PullState),
    BlockedByPoison,
    FailedWithPoison,
    /// With the number of exits.
    CrashLoop(usize),
    /// With the name of the stream for dead letters.
    NoDeadLetter(&'a str),
    LateDeadLetter,
    RetriesWithinOutage,
    NoWorker,
    ConsumerDeleted,
    NotRecreated,
    NotAwaited,
    Terminated,
    MaxDeliver(u64),
    AckPolicy(&'a str),
    StreamLimits,
    EphemeralConsumer,
    ConsumerInMemory,
    ConsumerExpires,
    ConsumerLost,
    UnexplainedOmission,
    AckBeforeCall,
    IgnoredFailure,
    CrashAfterAck,
    TakenForRepeat,
    AckBeforePublish,
    NotIdempotent,
    StoredTwice,
    RepeatedCall,
    CrashAfterWork,
    /// With the `ack_wait` of the consumer.
    SlowJob(Duration),
    Prefetch(Duration),
    /// With the first value of the consumer's `backoff`.
    Backoff(Duration),
    LateRedelivery,
    ConcurrentWork,
    BucketWorkMissing,
    BucketWorkRepeated,
    RepeatedInReport,
    Gap(Gap),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PublisherMistake<'a> {
    NoAckRequested,
    NoRetry { error: &'a str },
    TooFewRetries { error: &'a str },
    NeverSent { order: Option<&'a str> },
    NoStream { subject: &'a str },
    ReusedId,
    RetryWithoutId,
    RetryWithNewId,
    ShortDuplicateWindow,
    ForgottenId,
    ResultWithoutStableId,
    OrderSentAgain,
}

/// What the evidence lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gap {
    EqualPayloads,
    Unseen,
    LateWork,
    NoReport,
    EmptyReport,
    /// The items of the method with this name match no message.
    UnknownItems(&'static str),
}

/// The messages of one stream or consumer that have the same harm and cause.
#[derive(Debug)]
pub(super) struct Problem<'a> {
    pub(super) harm: Harm,
    pub(super) cause: Cause<'a>,
    pub(super) messages: u64,
    /// Not set if no recorded message is concerned.
    pub(super) example: Option<Example<'a>>,
}

#[derive(Debug)]
pub(super) struct Example<'a> {
    pub(super) part: Part,
    pub(super) subject: &'a str,
    pub(super) id: Option<&'a str>,
    pub(super) order: Option<&'a str>,
    pub(super) sequences: BTreeSet<u64>,
    pub(super) attempts: Vec<Attempt<'a>>,
}

impl<'a> Example<'a> {
    fn of(part: &Part, journey: &Journey<'a>) -> Self {
        let sending = journey.sending.as_ref();
        Self {
            part: part.clone(),
            subject: journey.subject(),
            id: sending.and_then(|sending| sending.first.id()),
            order: journey.ids.first().copied(),
            sequences: journey.entries.iter().map(|entry| entry.sequence).collect(),
            attempts: sending
                .into_iter()
                .flat_map(Sending::attempts)
                .copied()
                .collect(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Problems<'a> {
    pub(super) list: Vec<Problem<'a>>,
    /// The IDs whose missing work has a cause already.
    pub(super) omitted: BTreeSet<&'a str>,
    /// Whether the work of the orders is a message, so that the recording shows it.
    pub(super) has_onward_work: bool,
}

impl<'a> Problems<'a> {
    pub(super) fn add(&mut self, part: &Part, journey: &Journey<'a>, harm: Harm, cause: Cause<'a>) {
        let known = self.list.iter_mut().find(|problem| {
            problem.harm == harm
                && problem.cause == cause
                && problem
                    .example
                    .as_ref()
                    .is_some_and(|example| example.part == *part)
        });
        match known {
            Some(problem) => problem.messages += 1,
            None => self.list.push(Problem {
                harm,
                cause,
                messages: 1,
                example: Some(Example::of(part, journey)),
            }),
        }
        if harm.is_omission() {
            self.omitted.extend(&journey.ids);
        }
    }

    pub(super) fn add_unrecorded(&mut self, messages: usize, harm: Harm, cause: Cause<'a>) {
        if messages > 0 {
            self.list.push(Problem {
                harm,
                cause,
                messages: messages as u64,
                example: None,
            });
        }
    }

    pub(super) fn count(&self, harm: Harm) -> u64 {
        let problems = self.list.iter().filter(|problem| problem.harm == harm);
        problems.map(|problem| problem.messages).sum()
    }
}
