//! Judges what a stream has lost, or may have lost.
//!
//! A restored stream can have a new creation time, and always has from nats-server 2.15 on. Once its restored messages
//! are consumed, it looks recreated, unless a backup was taken in between. A restore leaves no lasting mark in the
//! metadata, because servers would then reject applications that create the stream with their own configuration.

use super::stream::Stream;
use crate::diagnosis::{Diagnosis, list};
use crate::outage::{Basis, Need};
use crate::result::Case::{NeedsSalvage, Repairing, Unknown};
use crate::result::NodeState;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::links::Link;
use lifeboat_engine::internal::losses::{Absence, AbsenceKind, Backup};
use lifeboat_engine::internal::survey::SeenStream;
use lifeboat_model::internal::{count, parse_time_ns};

const UNSAVED: &str =
    "no usable backup was found; only its disk, or a damaged backup, has its messages";

impl Stream<'_> {
    pub(super) fn judge_unseen(self) -> Diagnosis {
        let Self {
            situation,
            key,
            undecided,
            ..
        } = self;
        let lost = situation.nodes_in(NodeState::Lost);
        if let Some(errors) = situation.observed.health.streams.get(key) {
            return self.judge_unstarted_stream(errors);
        } else if !undecided.is_empty() {
            return Diagnosis::new(
                Unknown,
                format!(
                    "no server that responds has it; it can be on {}",
                    list(undecided)
                ),
            );
        }
        let is_certain = [&situation.observed.first, &situation.observed.last]
            .iter()
            .all(|one| one.roll_call.is_led())
            && situation.observed.health.is_complete();
        if !is_certain && !situation.lacks_meta_quorum() {
            return Diagnosis::new(
                Unknown,
                "no server has it, but they can still be starting their streams",
            )
            .needing(Need::Nothing, []);
        }
        let is_listed = situation
            .listed
            .get(&key.account)
            .map(|names| names.contains(&key.name));
        let reason = match is_listed {
            Some(true) if !lost.is_empty() => format!("all of its replicas were on {}", list(lost)),
            Some(true) => String::from(
                "it is assigned to servers that were removed (to give it up, delete it)",
            ),
            Some(false) | None => format!(
                "no server has it: it was lost or deleted ({})",
                self.acceptance(self.absences().next())
            ),
        };
        let diagnosis = match self.best_backup() {
            Some(backup) => self.restore(backup, &reason),
            None => Diagnosis::new(
                NeedsSalvage,
                format!("{reason}, and {}", self.describe_unsaved()),
            )
            .needing(Need::Backup, []),
        };
        self.acceptable(diagnosis, self.absences().next())
    }

    fn describe_unsaved(self) -> String {
        match self.find_filled_mirror() {
            Some(mirror) => format!(
                "no usable backup was found; keep its mirror {}, whose backup `lifeboat republish` can publish to a new stream",
                self.situation.label(mirror)
            ),
            None => UNSAVED.to_owned(),
        }
    }

    pub(crate) fn has_lost_history(self) -> bool {
        let mut accidents = self.absences().flat_map(|absence| &absence.accidents);
        let seen = self.situation.seen(self.key);
        accidents.any(|accident| accident.damage.ends_history())
            || seen.is_some_and(|seen| self.find_wiped_neighbor(seen).is_some())
    }

    /// A wiped queue shows no loss once its workers have finished more jobs than it had before. Other streams on its disk still do.
    pub(super) fn judge_disk_of_queue(self, seen: &SeenStream) -> Option<Diagnosis> {
        let neighbor = self.situation.label(&self.find_wiped_neighbor(seen)?);
        let reason = format!(
            "{} has come back without the messages of {neighbor}, so it can have lost these too",
            list(&seen.peers)
        );
        let diagnosis = Diagnosis {
            need: Need::Restore(Basis::Suspicion),
            ..self.restore(self.best_backup()?, &reason)
        };
        Some(self.acceptable(diagnosis, None))
    }

    fn find_wiped_neighbor(self, seen: &SeenStream) -> Option<StreamKey> {
        let situation = self.situation;
        let is_exposed = seen.info.settings().is_queue()
            && seen.peers.len() == 1
            && situation.has_restarted(seen)
            && !self.is_dismissed();
        let saved_ns = self
            .best_backup()
            .filter(|_| is_exposed)?
            .taken_at
            .unix_timestamp_nanos();
        let mut starts_ns = seen
            .peers
            .iter()
            .filter_map(|node| situation.starts_ns.get(node));
        if !starts_ns.any(|start_ns| i128::from(*start_ns) > saved_ns) {
            return None;
        }
        let is_wiped = |key: &&StreamKey| {
            let neighbor = situation
                .seen(key)
                .filter(|other| other.peers == seen.peers && *key != self.key);
            neighbor.is_some_and(|other| situation.has_begun_after_restart(other))
                && situation.has_certain_loss(key)
        };
        situation.absences.keys().find(is_wiped).cloned()
    }

    /// A server reports dropped messages for as long as it has the stream, so only a restore ends that.
    pub(super) fn judge_damage(self, seen: &SeenStream) -> Option<Diagnosis> {
        self.situation.dropped_bytes.get(self.key)?;
        let loss = (self.absences()).find(|absence| absence.kind == AbsenceKind::MessagesGone)?;
        let reason = format!(
            "{} has dropped damaged messages ({})",
            list(&seen.peers),
            self.acceptance(Some(loss))
        );
        Some(self.acceptable(self.restore(loss.backup()?, &reason), Some(loss)))
    }

    /// Finds a stream that has lost what its backup has.
    pub(super) fn judge_history(self, seen: &SeenStream) -> Option<Diagnosis> {
        let loss = self
            .absences()
            .find(|absence| absence.kind == AbsenceKind::MessagesGone && absence.is_major())?;
        // A mirror without a lag advances only because clients publish.
        let mirror = seen.info.mirror.as_ref();
        if mirror.is_some_and(|mirror| mirror.lag > 0 || mirror.last_seen().is_none())
            && self
                .situation
                .seen_first(self.key)
                .is_none_or(|one| one.info.state.last_seq < seen.info.state.last_seq)
        {
            return Some(Diagnosis::new(
                Repairing,
                "the mirror is copying its upstream again",
            ));
        }
        let upstream = self
            .situation
            .links()
            .mirrored(self.key)
            .filter(|key| !self.situation.has_certain_loss(key));
        let upstream = upstream.and_then(|key| self.situation.seen(&key));
        // The backup would put the mirror ahead of an upstream that stays as it is.
        if let Some((backup, upstream)) = self.best_backup().zip(upstream)
            && Link::between(backup.last_sequence, upstream.info.state.last_seq)
                .judge()
                .lead()
                .is_some()
        {
            return None;
        }
        self.judge_loss(seen, loss)
    }

    fn judge_loss(self, seen: &SeenStream, loss: &Absence) -> Option<Diagnosis> {
        let choice = |backup: &Backup, detail| Diagnosis {
            need: Need::Choice,
            evidence: Some(backup.clone()),
            ..Diagnosis::new(Unknown, detail)
        };
        if let (newest, Some(orphan)) = self.newest_and_orphan()?
            && newest.messages > 0
        {
            let (place, saved) = (self.place(orphan), count(orphan.messages, "message"));
            let is_purged =
                seen.info.state.first_seq > 1 && newest.last_sequence >= orphan.last_sequence;
            let detail = if is_purged {
                format!("{}; {place} has {saved}", loss.summary())
            } else {
                format!(
                    "{}it has started again from sequence 1: {place} has {saved} from before, and the later {} has {}",
                    self.describe_empty_server(seen),
                    self.place(newest),
                    newest.messages,
                )
            };
            return Some(self.acceptable(choice(orphan, detail), Some(loss)));
        }
        let (backup, dismiss) = (self.best_backup()?, self.acceptance(Some(loss)));
        let summary = self.describe_empty_server(seen) + &loss.summary();
        let now = count(seen.info.state.messages, "message");
        let replaced = format!(
            "{summary}, but it has {now} now, and {} has {}; read that {}, or {dismiss}",
            self.place(backup),
            backup.messages,
            self.how_to_read(Some(backup))
        );
        let diagnosis = if self.is_new_copy(seen) {
            Diagnosis::new(Unknown, replaced)
        } else if Self::has_more_than(seen, backup) {
            choice(backup, replaced)
        } else {
            let mut diagnosis =
                self.restore(backup, &format!("{summary}, and has {now} now ({dismiss})"));
            if loss.may_be_finished && diagnosis.need == Need::Restore(Basis::Fact) {
                diagnosis.need = Need::Restore(Basis::Suspicion);
            }
            diagnosis
        };
        Some(self.acceptable(diagnosis, Some(loss)))
    }

    /// Names the cause of a loss, if the only server of the stream has restarted without its messages.
    fn describe_empty_server(self, seen: &SeenStream) -> String {
        match Vec::from_iter(seen.replicas.keys())[..] {
            [node] if seen.peers.len() == 1 && self.situation.has_begun_after_restart(seen) => {
                format!("{node} has come back without its messages, and ")
            }
            _ => String::new(),
        }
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
        let upstreams = Vec::from_iter(situation.links().upstreams(key));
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
}
