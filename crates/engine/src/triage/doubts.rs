//! Says why a stream whose replicas agree may still not work, or may have lost something.

use super::finding::{Finding, list};
use super::outage::Need;
use super::result::Case::Unknown;
use super::result::Condition;
use super::stream::Stream;
use crate::audit::{Absence, AbsenceKind, facts_of};
use crate::links::Lead;
use crate::survey::{Health, SeenStream};
use lifeboat_archive::model::config::Storage;

impl Stream<'_> {
    pub(super) fn find_doubt(self, seen: &SeenStream) -> Option<Finding> {
        self.find_reported_error(seen)
            .or_else(|| self.find_absence(seen))
            .or_else(|| {
                let detail = self.find_oddity(seen).filter(|_| !self.is_dismissed())?;
                Some(Finding::new(Unknown, detail).dismissed_by(self.pattern_for(None)))
            })
    }

    fn find_reported_error(self, seen: &SeenStream) -> Option<Finding> {
        if let Some((name, _)) = seen.consumers.iter().find(|(_, info)| info.is_none()) {
            let finding = Finding::new(Unknown, format!("its consumer {name} has no leader"));
            return Some(finding.needing(Need::Time, seen.replicas.keys()));
        }
        let errors = self.situation.observed.health.streams.get(self.key)?;
        let (node, error) = errors.first_key_value()?;
        let detail = format!("{node} reports: {error}");
        Some(
            match self.situation.observed.is_lasting && Health::needs_restart(error) {
                true => Finding::blocked(Condition::Restart, detail).needing(Need::Restart, [node]),
                false => Finding::new(Unknown, detail).needing(Need::Time, errors.keys()),
            },
        )
    }

    /// A restore in place would cost the newer messages.
    fn find_absence(self, seen: &SeenStream) -> Option<Finding> {
        let first = self.absences().next()?;
        let alike: Vec<_> = self
            .absences()
            .filter(|absence| absence.kind == first.kind)
            .collect();
        let backup = first.evidence.as_ref().map(|(backup, _)| backup);
        let read = format!("; read the backup {}", self.how_to_read(backup));
        let remedy = match first.kind {
            AbsenceKind::PositionGone => "",
            // It has removed the jobs that are done, and a work queue accepts no position.
            AbsenceKind::ConsumerGone if seen.info.settings().is_queue() => "; create it again",
            AbsenceKind::ConsumerGone => {
                "; create it again from its definition, starting after the ack floor that `lifeboat info` shows for the backup"
            }
            AbsenceKind::MessagesGone | AbsenceKind::StreamGone => &read,
        };
        let detail = format!(
            "it differs from {}: {}{remedy}, or {}",
            backup.map_or_else(|| String::from("its backup"), |backup| self.place(backup)),
            list(&Vec::from_iter(alike.iter().copied().map(Absence::summary))),
            self.dismissal(Some(first))
        );
        let can_move = first.kind == AbsenceKind::PositionGone
            && !self.situation.lost_positions(self.key).is_empty();
        let can_republish = first.kind == AbsenceKind::MessagesGone
            && backup.is_some()
            && seen.info.mirror.is_none();
        let need = if can_move {
            Need::Positions
        } else if can_republish {
            Need::Republication
        } else {
            Need::Attention
        };
        Some(Finding {
            need,
            evidence: backup.cloned(),
            dismissals: alike
                .iter()
                .map(|absence| self.pattern_for(Some(absence)))
                .collect(),
            ..Finding::new(Unknown, detail)
        })
    }

    fn find_oddity(self, seen: &SeenStream) -> Option<String> {
        let Self { situation, key, .. } = self;
        if let Some(bytes) = situation.dropped_bytes.get(key) {
            return Some(format!(
                "{} has dropped damaged messages, {bytes} bytes in all; salvage a copy of its disk together with the backups",
                list(&seen.peers)
            ));
        }
        if let Some(doubt) = self.find_broken_link() {
            return Some(doubt);
        }
        let mut earlier = facts_of(situation.seen_first(key).unwrap_or(seen));
        earlier.info = Some(seen.info.clone());
        if let Some((consumer, position)) = earlier.consumers_ahead().next() {
            let harm = Lead::of(position, seen.info.state.last_seq)?.describe();
            return Some(format!(
                "its consumer {} is beyond its end, so {harm}; `lifeboat audit` says how to move it",
                consumer.name
            ));
        }
        (self.best_backup().is_none() && self.may_have_begun_again(seen)).then(|| {
            String::from("it looks like a stream that was lost and has returned empty, and no backup shows what it had; pass --backups, or --dismiss if it had nothing")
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
