//! Judges what a stream has lost, or may have lost.
//!
//! A restored stream can have a new creation time, and always has from nats-server 2.15 on. Once its restored messages
//! are consumed, it looks recreated, unless a backup was taken in between. A restore leaves no lasting mark in the
//! metadata, because servers would then reject applications that create the stream with their own configuration.

use super::finding::{Finding, list};
use super::result::Case::{Repairing, Unknown};
use super::result::NodeState;
use super::stream::Stream;
use crate::audit::{Absence, AbsenceKind, Backup, Severity, dismissal_of, facts_of, is_dismissed};
use crate::copies::skipped_messages;
use crate::survey::SeenStream;
use lifeboat_archive::model::{count, parse_time_ns};

impl Stream<'_> {
    /// Says how to accept a loss without hiding later ones.
    fn dismissal(self, absence: Option<&Absence>) -> String {
        let of_stream = absence.filter(|one| one.consumer.is_none());
        let evidence = of_stream.and_then(|one| one.evidence.as_ref());
        let option = evidence.map_or_else(
            || String::from("--dismiss"),
            |(backup, _)| dismissal_of(&self.situation.label(self.key), backup),
        );
        format!("pass {option} if that is intended")
    }

    fn how_to_read(self, backup: Option<&Backup>) -> &'static str {
        let saved =
            (self.options.backups.as_ref()).and_then(|all| all.accounts.get(&self.key.account));
        match saved
            .zip(backup)
            .is_some_and(|(all, one)| all.newest_points.contains_key(&one.path))
        {
            true => "with `lifeboat repo export` and `lifeboat cat`",
            false => "with `lifeboat cat`",
        }
    }

    pub(super) fn judge_unseen(self) -> Finding {
        let Self {
            situation,
            key,
            undecided,
            ..
        } = self;
        let lost = situation.nodes_in(NodeState::Lost);
        if let Some(errors) = situation.health.streams.get(key) {
            let detail = format!(
                "{} can't start it ({}); its files can be damaged, or need another key",
                list(errors.keys()),
                list(errors.values().take(1))
            );
            // A cluster keeps the name of the stream, so only its deletion would make room for a salvage.
            return match situation.call().members.is_empty() {
                true => self.if_lasting(Finding::salvage(errors.keys(), detail)),
                false => Finding::new(
                    Unknown,
                    format!(
                        "{detail}. Read the log; if the disk is damaged, stop the server, salvage the disk, and pass --lost"
                    ),
                ),
            };
        } else if !undecided.is_empty() {
            return Finding::new(
                Unknown,
                format!(
                    "no server that responds has it; it can be on {}",
                    list(undecided)
                ),
            );
        }
        let is_certain = [&situation.first, &situation.last]
            .iter()
            .all(|one| one.roll_call.is_led())
            && situation.health.is_complete();
        if !is_certain && !situation.lacks_meta_quorum() {
            return Finding::new(
                Unknown,
                "no server has it, but they can still be starting their streams",
            );
        }
        let is_listed = situation
            .listed
            .get(&key.account)
            .map(|names| names.contains(&key.name));
        let reason = match is_listed {
            Some(true) if !lost.is_empty() => format!("all of its replicas were on {}", list(lost)),
            Some(true) => String::from("it is assigned to servers that were removed"),
            Some(false) | None => format!(
                "no server has it: it was lost or deleted ({})",
                self.dismissal(self.absences().next())
            ),
        };
        match self.best_backup() {
            Some(backup) => self.restore(backup, &reason),
            None => Finding::salvage(
                [],
                format!(
                    "{reason}, and no usable backup was found; only its disk, or a damaged backup, has its messages"
                ),
            ),
        }
    }

    /// Finds a stream that has lost what its backup has.
    pub(super) fn judge_history(self, seen: &SeenStream) -> Option<Finding> {
        let loss = self.absences().find(|one| {
            one.kind == AbsenceKind::MessagesGone && one.severity == Severity::Critical
        })?;
        if seen.info.mirror.is_some()
            && self
                .situation
                .first
                .streams
                .get(self.key)
                .is_none_or(|one| one.info.state.last_seq < seen.info.state.last_seq)
        {
            return Some(Finding::new(
                Repairing,
                "the mirror is copying its upstream again",
            ));
        }
        let upstream = self
            .situation
            .mirrored(self.key)
            .filter(|key| !self.situation.has_certain_loss(key));
        let upstream = upstream.and_then(|key| self.situation.last.streams.get(&key));
        // The backup would put the mirror ahead of an upstream that stays as it is.
        if upstream.is_some_and(|one| {
            Some(one.info.state.last_seq) < self.best_backup().map(|own| own.last_sequence)
        }) {
            return None;
        }
        let dismiss = self.dismissal(Some(loss));
        Some(match self.newest_and_orphan()? {
            (newest, Some(orphan)) if newest.messages > 0 => Finding::new(
                Unknown,
                format!(
                    "its backups have two histories, and it can have only one: {} has {}, and the later {} has {}; to keep the later one, pass {}; or restore the earlier one, take a backup, and pass {}",
                    self.place(orphan),
                    count(orphan.messages, "message"),
                    self.place(newest),
                    newest.messages,
                    dismissal_of(&self.situation.label(self.key), orphan),
                    dismissal_of(&self.situation.label(self.key), newest)
                ),
            ),
            _ if Self::has_more_than(seen, self.best_backup()?) || self.is_new_copy(seen) => {
                let backup = self.best_backup()?;
                Finding::new(
                    Unknown,
                    format!(
                        "{}, but it has {} now, and {} has {}; read that {}, or {dismiss}",
                        loss.summary(),
                        count(seen.info.state.messages, "message"),
                        self.place(backup),
                        backup.messages,
                        self.how_to_read(Some(backup))
                    ),
                )
            }
            _ => {
                let now = count(seen.info.state.messages, "message");
                self.restore(
                    self.best_backup()?,
                    &format!("{}, and has {now} now ({dismiss})", loss.summary()),
                )
            }
        })
    }

    /// An old state of a queue has more jobs than a later one, but they are done.
    fn has_more_than(seen: &SeenStream, backup: &Backup) -> bool {
        seen.info.state.messages >= backup.messages.max(1)
            && (backup.messages == 0 || !seen.ends_before(backup.last_sequence, backup.taken_at))
    }

    /// Whether it was created after its backup, and has copied upstreams that need no restore. That is the remedy for a copy
    /// that is ahead, and a restore would undo it.
    fn is_new_copy(self, seen: &SeenStream) -> bool {
        let Self { situation, key, .. } = self;
        let upstreams = Vec::from_iter(situation.upstreams(key));
        let created_ns = seen.info.created.as_deref().and_then(parse_time_ns);
        let is_later = |backup: &Backup| {
            created_ns.map(i128::from) > Some(backup.taken_at.unix_timestamp_nanos())
        };
        seen.info.state.messages > 0
            && !upstreams.is_empty()
            && upstreams
                .iter()
                .all(|(_, one)| !situation.has_certain_loss(one))
            && self.best_backup().is_some_and(is_later)
    }

    /// Says why a stream that works may still have lost something.
    pub(super) fn find_doubt(self, seen: &SeenStream) -> Option<String> {
        let Self { situation, key, .. } = self;
        if let Some((name, _)) = seen.consumers.iter().find(|(_, info)| info.is_none()) {
            return Some(format!("its consumer {name} has no leader"));
        } else if let Some((node, error)) = situation
            .health
            .streams
            .get(key)
            .and_then(|errors| errors.first_key_value())
        {
            return Some(format!(
                "{node} reports: {error}; if that lasts, back it up, and restart {node}"
            ));
        } else if let Some(absence) = self.absences().next() {
            // A restore in place would cost the newer messages.
            let backup = absence.evidence.as_ref().map(|(backup, _)| backup);
            let read = format!("; read the backup {}", self.how_to_read(backup));
            let remedy = match absence.kind {
                AbsenceKind::PositionGone => "",
                // It has removed the jobs that are done, and a work queue accepts no position.
                AbsenceKind::ConsumerGone if seen.info.is_queue() => "; create it again",
                AbsenceKind::ConsumerGone => {
                    "; create it again at the position that `lifeboat info` shows for the backup"
                }
                AbsenceKind::MessagesGone | AbsenceKind::StreamGone => &read,
            };
            let dismiss = self.dismissal(Some(absence));
            return Some(format!(
                "it differs from {}: {}{remedy}, or {dismiss}",
                backup.map_or_else(|| String::from("its backup"), |one| self.place(one)),
                list(&Vec::from_iter(
                    self.absences()
                        .filter(|one| one.kind == absence.kind)
                        .map(Absence::summary)
                ))
            ));
        } else if is_dismissed(
            Some(situation.account_name(&key.account)),
            &key.name,
            &self.options.dismissed,
        ) {
            return None;
        } else if let Some((node, _)) = seen
            .replicas
            .iter()
            .find(|(_, one)| one.has_dropped && seen.peers.len() == 1)
        {
            return Some(format!(
                "{node} has dropped damaged messages; salvage a copy of its disk together with the backups, or pass --dismiss"
            ));
        }
        if let Some(doubt) = self.find_broken_link().or_else(|| self.find_stall(seen)) {
            return Some(doubt);
        }
        let mut earlier = facts_of(situation.first.streams.get(key).unwrap_or(seen));
        earlier.info = Some(seen.info.clone());
        if let Some((consumer, position)) = earlier.consumers_ahead().next() {
            let harm = skipped_messages(position, seen.info.state.last_seq)?;
            return Some(format!(
                "its consumer {} is beyond its end, so {harm}; `lifeboat audit` says how to move it",
                consumer.name
            ));
        }
        (self.best_backup().is_none() && self.may_have_begun_again(seen)).then(|| {
            String::from("it looks like a stream that was lost and has returned empty, and no backup shows what it had; pass --backups, or --dismiss if it had nothing")
        })
    }

    /// A lost stream keeps its creation time, and begins at sequence 1 again on a server that was restarted or has inherited it.
    fn may_have_begun_again(self, seen: &SeenStream) -> bool {
        let created_ns = seen.info.created.as_deref().and_then(parse_time_ns);
        let is_fragile = seen.peers.len() == 1 || seen.info.config["storage"] == "memory";
        let is_inherited = seen.info.state.last_seq == 0
            && seen.peers.len() == 1
            && !self.situation.call().members.is_empty();
        let has_restarted = seen.replicas.iter().all(|(node, replica)| {
            let start_ns = self.situation.starts_ns.get(node).copied();
            let is_new = replica.state.last_seq == 0
                || (replica.state.first_seq == 1 && replica.first_time_ns > start_ns);
            created_ns < start_ns && is_new
        });
        seen.info.mirror.is_none() && is_fragile && (is_inherited || has_restarted)
    }
}
