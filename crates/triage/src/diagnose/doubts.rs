//! Says why a stream whose replicas agree may still not work, or may have lost something.

use super::links::Oddity;
use super::stream::Stream;
use crate::audit::facts_of;
use crate::diagnosis::{Diagnosis, list};
use crate::outage::Need;
use crate::result::Case::{Repairing, Unknown};
use crate::result::Condition;
use lifeboat_engine::internal::links::Lead;
use lifeboat_engine::internal::losses::{Absence, AbsenceKind};
use lifeboat_engine::internal::survey::{Health, SeenStream};
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::parse_time_ns;

/// How long a mirror or source can need to connect again after a restart.
const RECONNECTION_NS: i64 = 120_000_000_000;

impl Stream<'_> {
    pub(super) fn find_doubt(self, seen: &SeenStream) -> Option<Diagnosis> {
        self.find_reported_error(seen)
            .or_else(|| self.find_absence())
            .or_else(|| self.judge_oddity(seen))
    }

    fn judge_oddity(self, seen: &SeenStream) -> Option<Diagnosis> {
        Some(
            match self.find_oddity(seen).filter(|_| !self.is_dismissed())? {
                Oddity::Silence(_) if self.has_just_restarted(seen) => Diagnosis::new(
                    Repairing,
                    "it is connecting to its upstream again, after a restart",
                ),
                Oddity::Silence(detail) | Oddity::Other(detail) => {
                    self.acceptable(Diagnosis::new(Unknown, detail), None)
                }
            },
        )
    }

    /// Whether a server has restarted since the creation of the stream, and so recently that copies can still be connecting.
    fn has_just_restarted(self, seen: &SeenStream) -> bool {
        let created_ns = seen.info.created.as_deref().and_then(parse_time_ns);
        let earliest_ns = self.situation.observed.last.time_ns - RECONNECTION_NS;
        let mut starts_ns = self.situation.starts_ns.values();
        starts_ns.any(|start_ns| *start_ns > earliest_ns && Some(*start_ns) > created_ns)
    }

    fn find_reported_error(self, seen: &SeenStream) -> Option<Diagnosis> {
        if let Some((name, _)) = seen.consumers.iter().find(|(_, info)| info.is_none()) {
            let diagnosis = Diagnosis::new(Unknown, format!("its consumer {name} has no leader"));
            return Some(diagnosis.needing(Need::Time, seen.replicas.keys()));
        }
        let errors = self.situation.observed.health.streams.get(self.key)?;
        let (node, error) = errors.first_key_value()?;
        let detail = format!("{node} reports: {error}");
        Some(
            match self.situation.observed.is_lasting && Health::needs_restart(error) {
                true => {
                    Diagnosis::blocked(Condition::Restart, detail).needing(Need::Restart, [node])
                }
                false => Diagnosis::new(Unknown, detail).needing(Need::Time, errors.keys()),
            },
        )
    }

    fn find_absence(self) -> Option<Diagnosis> {
        let first = self.absences().next()?;
        let alike: Vec<_> = self
            .absences()
            .filter(|absence| absence.kind == first.kind)
            .collect();
        let backup = first.evidence.as_ref().map(|(backup, _)| backup);
        let read = format!("; read the backup {}", self.how_to_read(backup));
        let remedy = match first.kind {
            AbsenceKind::PositionGone | AbsenceKind::ConsumerGone => "",
            AbsenceKind::MessagesGone | AbsenceKind::StreamGone => &read,
        };
        let detail = format!(
            "it differs from {}: {}{remedy}; {}",
            backup.map_or_else(|| String::from("its backup"), |backup| self.place(backup)),
            list(&Vec::from_iter(alike.iter().copied().map(Absence::summary))),
            self.acceptance(Some(first))
        );
        let can_move =
            first.consumer.is_some() && !self.situation.lost_consumers(self.key).is_empty();
        let lacks_messages = first.kind == AbsenceKind::MessagesGone && backup.is_some();
        let need = if can_move {
            Need::Positions
        } else if lacks_messages {
            Need::Choice
        } else if alike.iter().all(|absence| absence.is_irreversible()) {
            Need::Acceptance
        } else {
            Need::Attention
        };
        let diagnosis = Diagnosis {
            need,
            evidence: backup.cloned(),
            ..Diagnosis::new(Unknown, detail)
        };
        Some(alike.into_iter().fold(diagnosis, |diagnosis, absence| {
            self.acceptable(diagnosis, Some(absence))
        }))
    }

    fn find_oddity(self, seen: &SeenStream) -> Option<Oddity> {
        let Self { situation, key, .. } = self;
        if let Some(bytes) = situation.dropped_bytes.get(key) {
            return Some(Oddity::Other(format!(
                "{} has dropped damaged messages, {bytes} bytes in all; salvage a copy of its disk together with the backups",
                list(&seen.peers)
            )));
        }
        if let Some(doubt) = self.find_broken_link() {
            return Some(doubt);
        }
        let mut earlier = facts_of(situation.seen_first(key).unwrap_or(seen));
        earlier.info = Some(seen.info.clone());
        if let Some((consumer, position)) = earlier.consumers_ahead().next() {
            let harm = Lead::of(position, seen.info.state.last_seq)?.describe();
            return Some(Oddity::Other(format!(
                "its consumer {} is beyond its end, so {harm}; `lifeboat audit` says how to move it",
                consumer.name
            )));
        }
        (self.best_backup().is_none() && self.may_have_begun_again(seen)).then(|| {
            Oddity::Other(String::from("it looks like a stream that was lost and has returned empty, and no backup shows what it had; pass --backups, or --accept if it had nothing"))
        })
    }

    /// A lost stream begins at sequence 1 again, on a server that was restarted or has inherited it.
    fn may_have_begun_again(self, seen: &SeenStream) -> bool {
        let is_fragile = seen.peers.len() == 1 || seen.store() == Storage::Memory;
        let is_inherited = seen.info.state.last_seq == 0
            && seen.peers.len() == 1
            && !self.situation.call().members.is_empty();
        seen.info.mirror.is_none()
            && is_fragile
            && (is_inherited || self.situation.has_begun_after_restart(seen))
    }
}
