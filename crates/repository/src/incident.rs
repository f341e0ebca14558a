//! An incident: a stream has lost something that an earlier point has.

use std::fmt;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use time::serde::rfc3339;

use lifeboat_archive::internal::model::{count, count_or_more};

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
    #[serde(
        default,
        skip_serializing_if = "lifeboat_archive::internal::model::is_zero"
    )]
    pub doubtful_messages: u64,
    /// Whether the number of lost messages, or else of doubtful ones, is the whole loss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_exact: bool,
    /// The consumers that it has lost then. An encrypted repository has a digest of each name, after a `*`.
    #[serde(default)]
    pub lost_consumers: Vec<String>,
    /// Whether a new or lower limit can have removed the messages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_edit: bool,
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

    /// Describes it. In the repository of a system, `account` is the location of its account, whose points have other numbers
    /// than those of the system.
    pub fn describe(&self, account: Option<&str>) -> String {
        let what = match self.kind {
            IncidentKind::Deleted => String::from("was deleted or lost"),
            IncidentKind::Replaced => String::from("was wiped, created again or restored"),
            IncidentKind::Emptied | IncidentKind::Reduced => self.describe_loss() + ",",
        };
        let (number, messages) = (self.point_before, count(self.messages_before, "message"));
        let remedy = match account {
            Some(location) => format!(
                "`restore stream` gets it with {messages} from --repo {location} --at {number}"
            ),
            None => format!("point {number} has it with {messages}"),
        };
        let noticed_at = self.noticed_at.format(&Rfc3339).unwrap_or_default();
        let later = if self.covers_later_losses {
            ", and its further losses are not listed"
        } else {
            ""
        };
        format!(
            "stream {} {what} before {noticed_at}{later}; {remedy}",
            self.stream
        )
    }

    /// Describes the messages that it has counted as lost, or as doubtful, if there are any.
    pub fn describe_lost_messages(&self) -> Option<String> {
        let figure = |messages| count_or_more(messages, "message", self.is_exact);
        match (self.lost_messages, self.doubtful_messages) {
            (0, 0) => None,
            (0, jobs) => Some(format!(
                "{}, unless a consumer that was reset or created again since had received them (a purge or a full queue drops waiting jobs)",
                figure(jobs)
            )),
            (lost, _) if self.follows_edit => Some(format!(
                "{} to a purge or an edit of its limits",
                figure(lost)
            )),
            (lost, _) => Some(format!("{} that its limits do not remove", figure(lost))),
        }
    }

    fn describe_loss(&self) -> String {
        let messages = self.describe_lost_messages().unwrap_or_default();
        let consumers = match &self.lost_consumers[..] {
            [name] if !name.starts_with('*') => format!("consumer {name}"),
            all => count(all.len() as u64, "consumer"),
        };
        match (self.lost_messages, self.lost_consumers.len()) {
            (_, 0) => format!("has lost {messages}"),
            (0, _) => format!("has lost {consumers}"),
            _ => format!("has lost {consumers} and {messages}"),
        }
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(None))
    }
}
