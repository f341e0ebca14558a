//! What has gone wrong with the messages of a service, and which mistake the recording shows.

use crate::checker::draft::Part;
use crate::checker::state::Journey;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Harm {
    NeverStored,
    StoredAgain,
    GivenUp,
    Waiting,
    NotProcessed,
    ProcessedAgain,
    /// A consumer has lost its position, and delivered the message again.
    Replayed,
    /// The message was never stored, and the service has reported that to its caller.
    Refused,
    /// No worker selects the message, which can be meant for another service.
    Unselected,
    /// The message is either a repeat, or another one with the same content.
    PossibleRepeat,
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause<'a> {
    // Publishers
    NoAckRequested,
    NoRetry {
        error: &'a str,
    },
    TooFewRetries {
        error: &'a str,
    },
    NeverSent,
    NoStream {
        subject: &'a str,
    },
    ReusedId,
    RetryWithoutId,
    RetryWithNewId,
    ShortDuplicateWindow,
    ResultWithoutStableId,
    // Workers
    LateConsumer,
    NoFilter,
    NotReconnected,
    NotAcknowledged,
    StoppedFetching,
    NotAwaited,
    Terminated,
    MaxDeliver(u64),
    AckPolicy(&'a str),
    StreamLimits,
    EphemeralConsumer,
    ConsumerInMemory,
    ConsumerExpires,
    ConsumerLost,
    AckBeforeWork,
    NotIdempotent,
    RepeatedInReport,
    // Gaps in the evidence
    EqualPayloads,
    Unseen,
    LateWork,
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
    pub(super) sequence: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Problems<'a>(pub(super) Vec<Problem<'a>>);

impl<'a> Problems<'a> {
    pub(super) fn add(&mut self, part: &Part, journey: &Journey<'a>, harm: Harm, cause: Cause<'a>) {
        let known = self.0.iter_mut().find(|problem| {
            problem.harm == harm
                && problem.cause == cause
                && problem
                    .example
                    .as_ref()
                    .is_some_and(|example| example.part == *part)
        });
        match known {
            Some(problem) => problem.messages += 1,
            None => self.0.push(Problem {
                harm,
                cause,
                messages: 1,
                example: Some(Example {
                    part: part.clone(),
                    subject: journey.subject(),
                    id: journey
                        .sending
                        .as_ref()
                        .and_then(|sending| sending.first.id()),
                    sequence: journey.entries.iter().map(|entry| entry.sequence).min(),
                }),
            }),
        }
    }

    pub(super) fn add_unrecorded(&mut self, messages: usize, harm: Harm, cause: Cause<'a>) {
        if messages > 0 {
            self.0.push(Problem {
                harm,
                cause,
                messages: messages as u64,
                example: None,
            });
        }
    }

    pub(super) fn count(&self, harm: Harm) -> u64 {
        let problems = self.0.iter().filter(|problem| problem.harm == harm);
        problems.map(|problem| problem.messages).sum()
    }
}
