//! Why a consumer is not finished, and how long its worker may be silent.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use lifeboat_client::internal::ConsumerInfo;
use lifeboat_model::internal::count;

use super::redeliveries::PoisonedMessages;
use crate::history::AppConsumer;
use crate::model::ConsumerRules;

/// After an election, a library can wait 30 seconds until its pull request expires.
const IDLE: Duration = Duration::from_secs(35);
/// The time for a worker to take a message when that is due.
const MARGIN: Duration = Duration::from_secs(10);
/// A worker can repeat the calls of a poisoned message without a response, and is given this time to stop.
const POISONED_IDLE: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Lag {
    Backlog(Backlog),
    Missing,
    Unknown(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Backlog {
    /// Without the poisoned ones, which need not be finished.
    messages: u64,
    ack_floor: u64,
    /// The deliveries of poisoned messages, while they need more.
    poisoned_deliveries: u64,
    longest_pause: Duration,
}

pub(super) type Lags = BTreeMap<AppConsumer, Lag>;

/// What the connections of the applications show about a consumer.
pub(super) struct Traffic {
    /// The delay of a NAK, or the time in which a library notices a lost pull request.
    pub(super) longest_pause: Duration,
    pub(super) poisoned: PoisonedMessages,
}

#[derive(Default)]
pub(super) struct Progress {
    lags: Lags,
    last_at: Option<Instant>,
}

impl Progress {
    /// Returns the time since a consumer last advanced.
    pub(super) fn update(&mut self, lags: &Lags) -> Duration {
        if self.lags.iter().any(|(consumer, earlier)| {
            lags.get(consumer)
                .is_none_or(|lag| lag.is_ahead_of(earlier))
        }) {
            self.last_at = None;
        }
        self.lags.clone_from(lags);
        self.last_at.get_or_insert_with(Instant::now).elapsed()
    }
}

impl Lag {
    /// Returns nothing if the consumer has finished the messages up to this sequence.
    pub(super) fn of(info: &ConsumerInfo, last_sequence: u64, traffic: &Traffic) -> Option<Self> {
        let PoisonedMessages { pending, due } = &traffic.poisoned;
        let unfinished = info.num_ack_pending.saturating_sub(pending.len() as u64);
        let due = pending
            .iter()
            .filter(|delivery| due.contains(&delivery.sequence));
        let rules = ConsumerRules(&info.config);
        let redelivery = rules
            .redelivery_delays()
            .max()
            .filter(|_| info.num_ack_pending > 0);
        // Another client gets the messages of a pinned one only after this time.
        let pin = rules.limit("priority_timeout").map(Duration::from_nanos);
        let backlog = Backlog {
            messages: info.num_pending.saturating_add(unfinished),
            ack_floor: info.ack_floor.stream,
            poisoned_deliveries: due.map(|delivery| delivery.attempt).sum(),
            longest_pause: redelivery
                .max(pin)
                .unwrap_or_default()
                .max(traffic.longest_pause),
        };
        let has_work = backlog.messages > 0 || backlog.poisoned_deliveries > 0;
        (has_work && backlog.ack_floor < last_sequence).then_some(Self::Backlog(backlog))
    }

    pub(super) fn has_only_poison(&self) -> bool {
        matches!(self, Self::Backlog(Backlog { messages: 0, .. }))
    }

    /// The time without progress after which the drill stops waiting.
    pub(super) fn patience(&self) -> Duration {
        match self {
            Self::Backlog(_) if self.has_only_poison() => POISONED_IDLE,
            Self::Backlog(backlog) => IDLE.max(backlog.longest_pause.saturating_add(MARGIN)),
            Self::Missing | Self::Unknown(_) => IDLE,
        }
    }

    fn is_ahead_of(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Backlog(backlog), Self::Backlog(earlier)) => {
                backlog.messages < earlier.messages
                    || backlog.ack_floor > earlier.ack_floor
                    || backlog.poisoned_deliveries > earlier.poisoned_deliveries
            }
            (Self::Backlog(_), Self::Missing | Self::Unknown(_)) => true,
            (Self::Missing | Self::Unknown(_), _) => false,
        }
    }
}

pub(super) fn describe(lags: &Lags) -> String {
    let texts = lags.iter().map(|(consumer, lag)| {
        let state = match lag {
            Lag::Backlog(backlog) => {
                format!("has {}", count(backlog.messages, "unacknowledged message"))
            }
            Lag::Missing => String::from("no longer exists"),
            Lag::Unknown(reason) => format!("did not respond ({reason})"),
        };
        format!("consumer {} of {} {state}", consumer.name, consumer.stream)
    });
    Vec::from_iter(texts).join("; ")
}
