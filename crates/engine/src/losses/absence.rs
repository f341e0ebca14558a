//! Something that a backup has and its account lacks.

use serde::Serialize;
use time::OffsetDateTime;

use super::backups::Backup;
use super::confirmation::{Confirmation, Extent};
use super::dismissal::is_named;
use super::remainder::Remainder;
use crate::continuity::concealed;
use lifeboat_model::internal::Origin;
use lifeboat_model::internal::accident::{Accident, order};
use lifeboat_model::internal::finding::{Finding, Severity, kinds};

kinds! {
    /// What an account lacks of its backups.
    #[cfg_attr(feature = "recordings", derive(serde::Deserialize))]
    AbsenceKind {
        StreamGone = STREAM_GONE,
        MessagesGone = MESSAGES_GONE,
        ConsumerGone = CONSUMER_GONE,
        PositionGone = POSITION_GONE,
    }
}

/// Something that a backup has and the account lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Absence {
    /// A certain loss is critical. A warning can have a harmless explanation, such as the reset of a consumer.
    pub severity: Severity,
    /// How much is gone.
    #[serde(skip)]
    pub extent: Extent,
    /// The kind.
    pub kind: AbsenceKind,
    /// The stream.
    pub stream: String,
    /// The consumer, if it concerns one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    /// A description for users.
    pub detail: String,
    /// What has happened. It is empty if no backup dates the loss.
    #[serde(skip)]
    pub accidents: Vec<Accident>,
    /// The backup that has it, and a description without advice.
    #[serde(skip)]
    pub evidence: Option<(Backup, String)>,
    /// The sequence up to which a consumer had acknowledged before it lost its position.
    #[serde(skip)]
    pub ack_floor: Option<u64>,
    /// Whether workers can have finished the absent jobs, so that only the user can decide for a restore.
    #[serde(skip)]
    pub may_be_finished: bool,
    /// Whether that backup is the point before an open incident.
    #[serde(skip)]
    pub(super) is_recorded: bool,
    /// The time of the newest backup that has what is absent.
    #[serde(skip)]
    pub(super) shown_until: Option<OffsetDateTime>,
    /// See [`Confirmation::messages`].
    #[serde(skip)]
    pub messages: Option<u64>,
    /// What a queue or a bucket still has of its backups.
    #[serde(skip)]
    pub remainder: Option<Remainder>,
}

impl Absence {
    /// Describes an absence. It is certain, and of a part of the messages unless its kind says more.
    pub fn new(kind: AbsenceKind, stream: &str, detail: String) -> Self {
        Self {
            severity: Severity::Critical,
            extent: match kind {
                AbsenceKind::StreamGone | AbsenceKind::ConsumerGone => Extent::Whole,
                AbsenceKind::MessagesGone | AbsenceKind::PositionGone => Extent::Part,
            },
            kind,
            stream: stream.to_owned(),
            consumer: None,
            detail,
            evidence: None,
            ack_floor: None,
            may_be_finished: false,
            is_recorded: false,
            accidents: Vec::new(),
            shown_until: None,
            messages: None,
            remainder: None,
        }
    }

    /// Says that it can have a harmless explanation. The loss of most messages stays critical even so.
    #[must_use]
    pub fn doubted(mut self) -> Self {
        if self.extent == Extent::Part {
            self.severity = Severity::Warning;
        }
        self
    }

    /// Returns what an audit reports about it.
    pub fn finding(&self) -> Finding {
        let mut finding = Finding::rated(self.severity, self.kind.topic(), &self.detail);
        finding.place.consumer.clone_from(&self.consumer);
        finding.of_stream(&self.stream)
    }

    /// Whether the stream, or at least half of its saved messages, is gone.
    pub fn is_major(&self) -> bool {
        self.consumer.is_none() && self.extent >= Extent::Most
    }

    /// Whether it is about a consumer that has repeated its work already. Moving that back would repeat the later work too.
    pub fn is_irreversible(&self) -> bool {
        self.kind == AbsenceKind::PositionGone && self.ack_floor.is_none()
    }

    /// Whether a pattern names its stream, or its consumer as `STREAM/CONSUMER`. Both can follow `ACCOUNT/`.
    pub fn is_dismissed(&self, account: Option<&str>, patterns: &[glob::Pattern]) -> bool {
        is_named(account, &self.stream, self.consumer.as_deref(), patterns)
    }

    /// Returns the backup or the repository that has what is absent, unless all are unusable.
    pub fn backup(&self) -> Option<&Backup> {
        self.evidence.as_ref().map(|(backup, _)| backup)
    }

    /// Returns the record that this was intended, if a backup dates it.
    pub fn confirmation(&self, account: &Origin) -> Option<Confirmation> {
        Some(Confirmation {
            origin: account.clone(),
            stream: self.stream.clone(),
            consumer: self.consumer.clone(),
            extent: self.extent,
            messages: self
                .messages
                .or(self.remainder.as_ref().map(Remainder::gone)),
            remainder: self.remainder.clone(),
            ack_floor: None,
            restored_ns: None,
            until: self.shown_until?,
        })
    }

    /// Like [`Self::confirmation`], for a repository. An incident needs none, because it is closed.
    pub fn confirmation_in_repository(&self, account: &Origin) -> Option<Confirmation> {
        if self.is_recorded {
            return None;
        }
        Some(Confirmation {
            ack_floor: self.ack_floor,
            ..self.confirmation(account)?
        })
    }

    /// The confirmations have to be those of its stream.
    pub(super) fn is_confirmed(&self, confirmations: &[Confirmation]) -> bool {
        confirmations.iter().any(|confirmation| {
            let is_in_time = self
                .shown_until
                .is_some_and(|time| time <= confirmation.until);
            let is_same_position =
                self.ack_floor.is_some() && self.ack_floor == confirmation.ack_floor;
            let names = [&confirmation.consumer, &self.consumer];
            let [confirmed, absent] = names.map(|name| name.as_deref().map(concealed));
            confirmed == absent
                && confirmation.covers(self.extent, None)
                && (is_in_time || is_same_position)
        })
    }

    /// Describes it without advice.
    pub fn summary(&self) -> String {
        let what = self
            .evidence
            .as_ref()
            .map_or(&self.detail, |(_, what)| what);
        match &self.consumer {
            Some(name) if self.kind == AbsenceKind::ConsumerGone => {
                format!("it lacks consumer {name}")
            }
            Some(_) | None => what.clone(),
        }
    }
}

/// Returns the accidents behind absences, in the order of time. The system account and a login can each have found the same loss.
pub fn accidents_of<'a>(absences: impl IntoIterator<Item = &'a Absence>) -> Vec<Accident> {
    let mut absences: Vec<_> = absences.into_iter().collect();
    absences.sort_by_key(|absence| {
        let rank = std::cmp::Reverse((absence.extent, absence.severity));
        (&absence.stream, &absence.consumer, rank)
    });
    absences.dedup_by_key(|absence| (&absence.stream, &absence.consumer));
    let accidents = absences.into_iter().flat_map(|absence| &absence.accidents);
    order(accidents.cloned().collect())
}
