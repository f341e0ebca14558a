//! The counts of a service's messages in a result.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::problem::{Harm, Problems};
use super::service::Service;
use super::story::MessageStory;
use crate::history::DeliveryGuarantee;

/// What has become of the messages of all applications, apart from those in buckets. A message that waits for two workers counts twice.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct DeliveryMetrics {
    /// The value of `delivery` in `[expect]`. Without it, these counts do not change the result.
    pub expected: Option<DeliveryGuarantee>,
    /// Messages that were sent to streams. Retries do not count.
    pub sent: u64,
    /// Messages that no stream has stored, apart from the refused ones.
    pub never_stored: u64,
    /// Messages that no stream has stored, and that the test has not reported as accepted.
    pub refused: u64,
    /// Messages that a retry has stored again.
    pub stored_again: u64,
    /// Messages that a worker has not acknowledged, and will not receive again.
    pub given_up: u64,
    /// Messages that still wait for a worker.
    pub waiting: u64,
    /// Messages that a worker has received more than once.
    pub delivered_again: u64,
    /// Acknowledged messages whose work was not done. Not set unless the test has reported the work, or the work is a message.
    pub not_processed: Option<u64>,
    /// Messages whose work was done more than once. Not set unless the test has reported the work.
    pub processed_again: Option<u64>,
    /// Messages and reported items that could not be followed.
    pub unknown: u64,
    /// Orders that the steps `send` and `drive` have placed.
    pub orders: u64,
    /// Why standard faults met no traffic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missed_faults: Vec<String>,
    /// The first failure, with the events of one message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub story: Option<MessageStory>,
}

impl DeliveryMetrics {
    pub(super) fn of(service: &Service<'_>, problems: &Problems<'_>) -> Self {
        let has_report = !service.index.service.processed.is_empty();
        let mut delivered_again = 0;
        for stream in &service.streams {
            for worker in &stream.workers {
                delivered_again += stream
                    .journeys
                    .iter()
                    .filter(|journey| worker.has_received_again(journey))
                    .count() as u64;
            }
        }
        let index = &service.index.service;
        let not_processed = problems.count(Harm::NotProcessed) + problems.count(Harm::NeverDone);
        let failures = problems
            .list
            .iter()
            .filter_map(|problem| Some((problem.harm.failure(index.expected?)?, problem)));
        // A lost order matters more than a repeated one, and the cause of a repeat more than its effect.
        let worst = failures.min_by_key(|(kind, problem)| {
            (
                !problem.harm.is_omission(),
                problem.harm != Harm::Overdue,
                *kind,
            )
        });
        Self {
            expected: index.expected,
            sent: service
                .journeys()
                .chain(&service.strays)
                .filter(|journey| journey.sending.is_some())
                .count() as u64,
            never_stored: problems.count(Harm::NeverStored),
            refused: problems.count(Harm::Refused),
            stored_again: problems.count(Harm::StoredAgain),
            given_up: problems.count(Harm::GivenUp),
            waiting: problems.count(Harm::Waiting),
            delivered_again,
            not_processed: (has_report || problems.has_onward_work || not_processed > 0)
                .then_some(not_processed),
            processed_again: has_report.then(|| problems.count(Harm::ProcessedAgain)),
            unknown: problems.count(Harm::Unknown) + problems.count(Harm::PossibleRepeat),
            orders: index
                .accepted
                .iter()
                .flatten()
                .filter(|_| index.has_orders)
                .count() as u64,
            missed_faults: index
                .missed_faults
                .iter()
                .map(ToString::to_string)
                .collect(),
            story: worst.map(|(kind, problem)| MessageStory::of(service, problem, kind)),
        }
    }
}
