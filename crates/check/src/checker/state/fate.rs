//! The one answer for each acknowledged message: stored, removed for a reason, lost, or unknown.
//!
//! A reason needs evidence from a life that had the message. It also has to be older than the first report that lacks the
//! message. For example, a stream lacks message 7 after a restart, and a test purges the stream a minute later. Message 7 is
//! lost, not deleted.

use super::lives::ExpectedState;
use super::moments::{Disappearance, Moment};
use super::position::loss_kinds;
use super::reason::{Doubt, Fate, Loss, Reason};
use super::stream::StreamCheck;
use crate::checker::index::{AckedMessage, Client};
use crate::model::FindingKind;

impl<'a> StreamCheck<'a> {
    /// Decides the fates of all acknowledged messages, in their order.
    pub(super) fn decide_fates(&self) -> Vec<Fate> {
        let messages = &self.stream.acknowledged;
        let mut fates = Vec::from_iter(messages.iter().map(|message| self.decide_fate(message)));
        if self.has_unread_majority() {
            let kind_of = loss_kinds(self.stream, |key| self.is_kept(key));
            for (message, fate) in messages.iter().zip(&mut fates) {
                let may_be_unread = match message.client {
                    Client::Workload => kind_of(message) == FindingKind::LostSuffix,
                    Client::App(..) => true,
                    Client::Initial { .. } => false,
                };
                if may_be_unread && *fate == Fate::Lost(Loss::Unexplained) {
                    *fate = Fate::Unknown(Doubt::MajorityUnread);
                }
            }
        }
        fates
    }

    fn decide_fate(&self, message: &AckedMessage<'a>) -> Fate {
        if self.stream.is_unread() {
            return Fate::Unknown(Doubt::StreamUnread);
        }
        if self.is_kept(message.key) {
            return Fate::Stored;
        }
        match self.expected_state(message) {
            ExpectedState::Lost => Fate::Lost(Loss::Expected),
            ExpectedState::Deleted => self.fate_of_deleted(message),
            ExpectedState::Stored => self.fate_if_absent(message),
            ExpectedState::Any => match self.fate_if_absent(message) {
                Fate::Removed(Reason::Replaced | Reason::Evicted)
                    if self.state.lives.is_left_out(message) =>
                {
                    Fate::Lost(Loss::Expected)
                }
                fate @ Fate::Removed(_) => fate,
                Fate::Stored | Fate::Lost(_) | Fate::Unknown(_) => Fate::Lost(Loss::Expected),
            },
        }
    }

    /// Whether the settings of the stream, or a request of unknown effect, allow a replica to lack a message.
    pub(crate) fn may_remove(&self, message: &AckedMessage<'a>) -> bool {
        !self.fate_if_absent(message).is_loss()
    }

    /// The fate of an absent message that no confirmed request has deleted.
    fn fate_if_absent(&self, message: &AckedMessage<'a>) -> Fate {
        let fate = self.fate_by_known_settings(message);
        if fate.is_loss() && self.state.unknown_setting.is_some() {
            Fate::Unknown(Doubt::UnknownSetting)
        } else {
            fate
        }
    }

    fn fate_by_known_settings(&self, message: &AckedMessage<'a>) -> Fate {
        let restart = self.state.lives.restart_after(message);
        let last_moment = restart.map_or_else(|| self.end(), Moment::from);
        let Some(mut reason) = self.removal_at(message, last_moment) else {
            return Fate::Lost(Loss::Unexplained);
        };
        for disappearance in self.disappearances_of(message) {
            match self.removal_at(message, disappearance.moment) {
                Some(earlier_reason) => reason = earlier_reason,
                None => return fate_without_reason(&disappearance),
            }
        }
        Fate::Removed(reason)
    }

    fn fate_of_deleted(&self, message: &AckedMessage<'a>) -> Fate {
        let early = self
            .disappearances_of(message)
            .into_iter()
            .find(|disappearance| {
                self.state.lives.state(message) == ExpectedState::Stored
                    && !self.may_be_purged(message, disappearance.steps_until)
                    && self.removal_at(message, disappearance.moment).is_none()
            });
        early
            .as_ref()
            .map_or(Fate::Removed(Reason::Deleted), fate_without_reason)
    }

    /// Whether the drill ended early, while the replicas that it could not read were enough to acknowledge a message.
    fn has_unread_majority(&self) -> bool {
        let replicas = self.stream.replicas.values();
        let read = replicas.filter(|replica| replica.is_complete || replica.reported.is_some());
        let expected = self.stream_rules.replicas;
        !self.stream.is_missing
            && expected.saturating_sub(read.count()) > expected / 2
            && self.index.has_ended_early()
    }
}

fn fate_without_reason(disappearance: &Disappearance<'_>) -> Fate {
    match disappearance.is_certain {
        true => Fate::Lost(Loss::BeforeRemoval),
        false => Fate::Unknown(Doubt::ReportedAbsent),
    }
}
