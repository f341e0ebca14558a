//! What closes incidents: a recovery that a backup has seen, and the user's acceptance. Neither deletes a point. The points
//! before a closed incident are then kept as long as any others.

use serde::{Deserialize, Serialize};

use crate::incident::{Incident, IncidentKind};
use lifeboat_engine::internal::continuity::is_same_consumer;
use lifeboat_engine::internal::losses::{Confirmation, Extent};

/// A stream has again what an incident had taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Recovery {
    pub(crate) stream: String,
    /// The point that has recorded the incident.
    pub(crate) incident: u64,
    /// The point that has the recovered stream.
    pub(crate) point: u64,
}

impl Recovery {
    pub(crate) fn closes(&self, incident: &Incident) -> bool {
        self.stream == incident.stream && self.incident == incident.point
    }
}

/// What a user has accepted.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Acceptance {
    /// The streams whose open incidents were intended, each alone or with the one consumer whose loss was.
    pub incidents: Vec<(String, Option<String>)>,
    /// The losses since the newest point, which only the next point would record.
    pub losses: Vec<Confirmation>,
}

/// An accepted loss since a point.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AcceptedLoss {
    pub(crate) point: u64,
    pub(crate) loss: Confirmation,
}

impl Acceptance {
    /// Returns what stays open of an incident.
    pub(crate) fn rest_of(&self, incident: &Incident) -> Option<Incident> {
        let accepted = self.incidents.iter();
        let mut accepted = accepted.filter(|(stream, _)| *stream == incident.stream);
        accepted.try_fold(incident.clone(), |rest, (_, consumer)| match consumer {
            Some(_) if rest.covers_later_losses => Some(rest),
            Some(name) => without_consumer(rest, name),
            None => None,
        })
    }
}

impl AcceptedLoss {
    /// Returns what stays open of an incident. A larger loss than the accepted one stays whole.
    pub(crate) fn rest_of(&self, incident: Incident) -> Option<Incident> {
        if incident.point_before != self.point
            || incident.stream != self.loss.stream()
            || incident.covers_later_losses
        {
            return Some(incident);
        }
        let extent = match incident.kind {
            IncidentKind::Deleted => Extent::Whole,
            IncidentKind::Replaced | IncidentKind::Emptied => Extent::Most,
            IncidentKind::Reduced => Extent::Part,
        };
        let lost = (incident.kind != IncidentKind::Replaced).then_some(incident.lost_messages);
        match self.loss.consumer() {
            Some(name) => without_consumer(incident, name),
            None if self.loss.covers(extent, lost) => without_messages(incident),
            None => Some(incident),
        }
    }
}

fn without_consumer(mut incident: Incident, name: &str) -> Option<Incident> {
    incident
        .lost_consumers
        .retain(|lost| !is_same_consumer(lost, name));
    (incident.has_lost_messages() || !incident.lost_consumers.is_empty()).then_some(incident)
}

fn without_messages(incident: Incident) -> Option<Incident> {
    (!incident.lost_consumers.is_empty()).then_some(Incident {
        kind: IncidentKind::Reduced,
        lost_messages: 0,
        doubtful_messages: 0,
        ..incident
    })
}
