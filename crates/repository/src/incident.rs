//! An incident: a stream has lost something that an earlier point has.

use std::fmt;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::serde::rfc3339;

use crate::keys::Identities;
use crate::requests::StoredRequests;
use lifeboat_engine::internal::continuity::is_same_consumer;
use lifeboat_engine::internal::losses::{Extent, RecordedLoss, RecordedMessages};
use lifeboat_model::internal::accident::{
    Accident, Damage, Figure, Operation, Period, Request, attribute, tell,
};
use lifeboat_model::internal::count;

/// A stream has lost something. The point before is kept until the incident is closed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// The stream.
    pub stream: String,
    /// What happened.
    pub kind: IncidentKind,
    /// The first point that shows it.
    pub point: u64,
    /// The end of that point.
    #[serde(with = "rfc3339")]
    pub noticed_at: OffsetDateTime,
    /// The last point with the earlier stream.
    pub point_before: u64,
    /// The number of messages that the stream has there.
    pub messages_before: u64,
    /// The least number of these that it has lost, if it was emptied or reduced.
    #[serde(default)]
    pub lost_messages: u64,
    /// The jobs that it has lost then, unless a consumer had received them that was deleted and created again.
    #[serde(default, skip_serializing_if = "lifeboat_model::internal::is_zero")]
    pub doubtful_messages: u64,
    /// Whether the number of lost messages, or else of doubtful ones, is the whole loss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
    /// The consumers that it has lost then, or that have lost their position. An encrypted repository has a digest of each name, after a `*`.
    #[serde(default)]
    pub lost_consumers: Vec<String>,
    /// When the stream was read for the point before. This field and the next three are absent before version 5.
    #[serde(
        default,
        with = "rfc3339::option",
        skip_serializing_if = "Option::is_none"
    )]
    pub intact_at: Option<OffsetDateTime>,
    /// The number of the messages of the point before that are gone, for whatever reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone_messages: Option<u64>,
    /// What the two points show. It can have parts that the user has accepted since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) damages: Vec<Damage>,
    /// The harmful requests between the two points.
    #[serde(default, skip_serializing_if = "StoredRequests::is_empty")]
    pub(crate) requests: StoredRequests,
    /// Whether it stands for the later losses of its stream too, because that has too many open incidents. A prune then keeps all
    /// points from the one before, until the user accepts the losses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub covers_later_losses: bool,
}

/// What a stream has lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum IncidentKind {
    /// The account no longer has it.
    Deleted,
    /// It was wiped, created again or restored.
    Replaced,
    /// It has lost at least half of its messages, or is a copy and has lost any. Its limits do not explain that.
    Emptied,
    /// It has lost fewer messages, or consumers.
    Reduced,
}

impl Incident {
    /// Whether the stream has lost its history, or at least half of its messages.
    pub fn is_severe(&self) -> bool {
        self.kind != IncidentKind::Reduced
    }

    /// Whether it concerns more than consumers.
    pub fn has_lost_messages(&self) -> bool {
        self.is_severe()
            || self.covers_later_losses
            || self.lost_messages > 0
            || self.doubtful_messages > 0
    }

    /// Says what has happened. Without a key, the accidents of an encrypted repository lack their requests.
    pub fn accidents(&self, identities: &Identities) -> Vec<Accident> {
        let requests = self.requests.open(identities).unwrap_or_default();
        let accidents = self.open_damages().map(|mut damage| {
            damage.rename_consumer(|name| reveal_consumer(name, &requests));
            self.accident_of(damage)
        });
        accidents
            .flat_map(|accident| attribute(accident, &requests))
            .collect()
    }

    /// Describes it for the comparison of its stream with the point before.
    pub fn to_recorded_loss(&self, identities: &Identities) -> RecordedLoss {
        let lost = self.lost_messages.max(self.doubtful_messages);
        let has_lost_history = matches!(self.kind, IncidentKind::Deleted | IncidentKind::Replaced);
        let is_most = self.is_severe() && self.messages_before > 0;
        RecordedLoss {
            accidents: self.accidents(identities),
            messages: (has_lost_history || lost > 0).then(|| RecordedMessages {
                extent: if is_most { Extent::Most } else { Extent::Part },
                gone: (!has_lost_history).then(|| self.gone_messages.unwrap_or(lost)),
                lost,
            }),
        }
    }

    /// Returns a damage for its messages, and one for each consumer. The other fields stand in for those that were not recorded.
    pub(crate) fn open_damages(&self) -> impl Iterator<Item = Damage> {
        let recorded = |consumer: Option<&str>| {
            let mut damages = self.damages.iter();
            damages
                .find(|damage| damage.lost_consumer() == consumer)
                .cloned()
        };
        let has_lost_messages =
            self.is_severe() || self.lost_messages > 0 || self.doubtful_messages > 0;
        let of_messages = has_lost_messages.then(|| {
            recorded(None).unwrap_or(match self.kind {
                IncidentKind::Deleted => Damage::Gone,
                IncidentKind::Replaced => Damage::Replaced,
                IncidentKind::Emptied | IncidentKind::Reduced => Damage::MessagesGone,
            })
        });
        let of_consumers = self.lost_consumers.iter().map(move |name| {
            recorded(Some(name)).unwrap_or_else(|| Damage::ConsumerDeleted {
                consumer: name.clone(),
            })
        });
        of_messages.into_iter().chain(of_consumers)
    }

    fn accident_of(&self, damage: Damage) -> Accident {
        let nanoseconds =
            |time: OffsetDateTime| time.unix_timestamp_nanos().try_into().unwrap_or(i64::MAX);
        let end_ns = nanoseconds(self.noticed_at);
        let period = self.intact_at.map_or(Period::Before(end_ns), |start| {
            Period::Between(nanoseconds(start), end_ns)
        });
        let figure = if damage.ends_history() {
            Some(Figure::Saved(self.messages_before))
        } else if damage.lost_consumer().is_some() {
            None
        } else {
            Some(Figure::new(
                self.lost_messages.max(self.doubtful_messages),
                self.is_exact,
            ))
        };
        Accident {
            figure,
            is_doubtful: figure.is_some() && self.lost_messages == 0 && self.doubtful_messages > 0,
            ..Accident::new(&self.stream, damage, period)
        }
    }

    /// Says what has happened, and which point has the stream from before. In the repository of a system, `account` is the location
    /// of its account, whose points have other numbers than those of the system.
    pub fn describe(&self, account: Option<&str>, identities: &Identities) -> String {
        let mut accidents = self.accidents(identities);
        for accident in &mut accidents {
            accident
                .figure
                .take_if(|figure| matches!(figure, Figure::Saved(_)));
        }
        let story = tell(&accidents).join(" ");
        let (number, messages) = (self.point_before, count(self.messages_before, "message"));
        let remedy = match account {
            Some(location) => format!(
                "`restore stream` gets it with {messages} from --repo {location} --at {number}"
            ),
            None => format!("point {number} has it with {messages}"),
        };
        let later = if self.covers_later_losses {
            ", and its further losses are not listed"
        } else {
            ""
        };
        format!("{}{later}; {remedy}", story.trim_end_matches('.'))
    }
}

/// An encrypted point has only the digest of a name, which its requests can have.
fn reveal_consumer(name: &str, requests: &[Request]) -> String {
    let revealed = requests
        .iter()
        .find_map(|request| match &request.operation {
            Operation::DeleteConsumer { consumer } if is_same_consumer(consumer, name) => {
                Some(consumer.as_str())
            }
            Operation::Purge { .. }
            | Operation::DeleteMessages { .. }
            | Operation::DeleteStream
            | Operation::DeleteConsumer { .. }
            | Operation::Update { .. } => None,
        });
    revealed.unwrap_or(name).to_owned()
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None, &Identities::default()))
    }
}
