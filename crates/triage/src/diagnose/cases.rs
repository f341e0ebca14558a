//! Decides which case applies to each stream. Data that still exists comes first: a restore is advised only if no disk is
//! known to have more.
//!
//! A stream needs a restore if only a backup has its messages, or if most replicas are lost and the others are older
//! than the backup. A stream needs a salvage if a disk has messages that the cluster can't serve, or if there is no
//! backup. That includes a stream that a system backup lists but lacks.
//!
//! A stream is `unknown` if the evidence allows several explanations:
//!
//! - It has lost old messages, but has more new messages, or new backups with messages.
//! - It has new gaps, or consumers that are gone or have lost their position.
//! - Messages of a queue were removed with a consumer, or before a mirror or source had them.
//! - It is a mirror or source that has skipped or repeated messages, lacks an import, or takes no waiting messages.
//! - It is a mirror that counts more messages than its upstream.
//!
//! A spare server must be in the stream's cluster, and have the stream's tags, a free `unique_tag`, and room both for
//! the bytes and below `max_ha_assets`.

use std::collections::BTreeSet;

use super::stream::Stream;
use crate::diagnosis::{Diagnoses, Diagnosis, list};
use crate::options::TriageOptions;
use crate::outage::{Basis, Need};
use crate::result::Case::{Blocked, Healthy, Repairing, Unknown};
use crate::result::{Condition, NodeState};
use crate::situation::Situation;
use lifeboat_engine::internal::backup::{has_marker, is_withdrawn, placeholder_of};
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::survey::{Difference, Placement, Quorum, SeenStream};
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::{NameFilter, PLACEHOLDER_PREFIX, count};

pub(crate) fn diagnose(situation: &Situation, options: &TriageOptions) -> Diagnoses {
    let mut keys = BTreeSet::from_iter(
        situation
            .observed
            .last
            .streams
            .keys()
            .chain(situation.absences.keys())
            .cloned(),
    );
    keys.extend(situation.observed.health.streams.keys().cloned());
    for (id, names) in &situation.listed {
        keys.extend(names.iter().map(|name| StreamKey::new(id, name)));
    }
    // A replacement can have been killed after it deleted its stream.
    keys.extend(situation.observed.last.streams.keys().filter_map(|key| {
        let replaced = key.name.strip_prefix(PLACEHOLDER_PREFIX)?;
        Some(StreamKey::new(&key.account, replaced))
    }));
    keys.retain(|key| NameFilter::default().matches(&key.name));
    let undecided = &situation.undecided();
    let stream = |key| Stream {
        situation,
        options,
        undecided,
        key,
    };
    keys.iter()
        .map(|key| (key.clone(), stream(key).judge()))
        .collect()
}

impl Stream<'_> {
    fn judge(self) -> Diagnosis {
        let Self { situation, key, .. } = self;
        if let Some(fault) = situation.account_fault(&key.account) {
            return Diagnosis::blocked(
                Condition::Account,
                format!("its account {fault}, which removes no data; delete nothing"),
            );
        }
        if self.is_being_replaced() {
            return Diagnosis::new(
                Unknown,
                "its replacement is running, or was killed, so it accepts no messages; wait for it, or repair it. If the old stream was deleted, it is saved in a directory named *-replaced-*, and can be newer than any backup",
            );
        }
        let Some(seen) = situation.seen(key) else {
            return self.judge_unseen();
        };
        let detached = situation
            .observed
            .health
            .detached(key, &situation.observed.last);
        if !detached.is_empty() {
            return Diagnosis::blocked(
                Condition::Restart,
                format!("{} started before its account was known", list(&detached)),
            );
        } else if has_marker(&seen.info.config) {
            return Diagnosis::new(
                Unknown,
                "its restore is running, or was killed; wait for it, or repeat it",
            );
        }
        // A silent replica can have the history, and a restore needs all of them.
        (self.judge_disks(seen))
            .or_else(|| self.judge_group(seen))
            .or_else(|| self.judge_room(seen))
            .or_else(|| self.judge_surplus())
            .or_else(|| self.judge_damage(seen))
            .or_else(|| self.judge_history(seen))
            .or_else(|| self.judge_unstarted_replica(seen))
            .or_else(|| self.judge_progress(seen))
            .or_else(|| self.find_doubt(seen))
            .or_else(|| self.judge_disk_of_queue(seen))
            .or_else(|| self.judge_fullness(seen))
            .unwrap_or_else(|| {
                Diagnosis::new(
                    Healthy,
                    format!(
                        "{} on {}",
                        count(seen.info.state.messages, "message"),
                        list(&seen.peers)
                    ),
                )
            })
    }

    pub(crate) fn is_being_replaced(self) -> bool {
        let streams = &self.situation.observed.last.streams;
        match streams.get(self.key) {
            Some(seen) => is_withdrawn(&seen.info.config),
            None => streams.contains_key(&StreamKey::new(
                &self.key.account,
                &placeholder_of(&self.key.name),
            )),
        }
    }

    fn judge_room(self, seen: &SeenStream) -> Option<Diagnosis> {
        let mut obstacles = self.situation.obstacles.iter();
        let obstacle = obstacles.find(|obstacle| obstacle.affects(self.key, seen))?;
        Some(Diagnosis::blocked(
            Condition::Room,
            obstacle.describe(&self.situation.observed.last),
        ))
    }

    /// Finds disks that have more than the leader serves.
    fn judge_disks(self, seen: &SeenStream) -> Option<Diagnosis> {
        let differences = self.situation.differences(self.key, seen);
        let &(worst, node) = differences
            .first()
            .filter(|(worst, _)| *worst <= Difference::Diverged)?;
        let (own, led) = (seen.replicas.get(node)?.state, seen.info.state);
        let mut detail = format!(
            "its replicas have different histories: {node} has {} up to sequence {}, and the leader {} has {} up to {}",
            count(own.messages, "message"),
            own.last_seq,
            seen.info.leader()?,
            led.messages,
            led.last_seq
        );
        // A consumer that has kept its position acknowledges the new jobs at the sequences before it (measured on 2.15.1).
        if worst == Difference::Ahead && seen.info.settings().is_queue() {
            detail.push_str("; new jobs can have left the queue without a delivery");
        }
        let disks = seen
            .replicas
            .keys()
            .filter(|node| worst == Difference::Diverged || differences.contains(&(worst, node)));
        // A leader that is cut off, or was not there before, can merely be late.
        let was_seen = self.situation.observed.first.streams.contains_key(self.key);
        if !was_seen || !self.undecided.is_empty() || seen.store() == Storage::Memory {
            return Some(Diagnosis::new(Unknown, detail).needing(Need::Time, [node]));
        }
        let basis = if led.last_seq == 0 {
            Basis::Fact
        } else {
            Basis::Suspicion
        };
        // Clients have read the leader's history. If the leader is not salvaged, its restore keeps its messages.
        let preferred = if worst == Difference::Diverged {
            seen.info.leader()
        } else {
            Some(node.as_str())
        };
        Some(self.if_lasting(Diagnosis {
            preferred_disk: preferred.map(str::to_owned),
            ..Diagnosis::salvage(basis, disks, detail)
        }))
    }

    /// Finds replicas whose servers are gone, and says why they are not replaced.
    fn judge_group(self, seen: &SeenStream) -> Option<Diagnosis> {
        let (situation, placement) = (self.situation, Placement::of(seen));
        let (call, mut quorum) = (situation.call(), seen.quorum(situation.call()));
        let mut absent =
            Vec::from_iter(seen.peers.iter().filter(|peer| call.server(peer).is_none()));
        // A server that has restarted without a meta leader does not name its peers.
        if situation.lacks_meta_quorum() && seen.peers.len() == 1 && placement.replicas > 1 {
            quorum = Quorum::new(placement.replicas, seen.replicas.len());
            absent = call.absent().map(|one| &one.name).collect();
        }
        let lacking = placement.replicas.saturating_sub(quorum.responding);
        if lacking == 0 && absent.is_empty() {
            return None;
        }
        let states = Vec::from_iter(absent.iter().filter_map(|peer| situation.state_of(peer)));
        // The vote of an empty replica does not count.
        let lacks_quorum = quorum.survives.is_none()
            || (seen.leaders() == 0 && seen.holders().count() < quorum.needed);
        let conditions = [
            (Condition::NodeRemoval, !states.is_empty()),
            (Condition::Quorum, lacks_quorum && !states.is_empty()),
            (Condition::MetaQuorum, situation.lacks_meta_quorum()),
        ];
        let detail = format!(
            "{} of its {} replicas respond, so it {}",
            quorum.responding,
            placement.replicas,
            if lacks_quorum {
                String::from("has no quorum")
            } else {
                quorum.margin()
            }
        );
        let spares = placement.spares(call, &seen.peers, None).len();
        let missing = conditions
            .into_iter()
            .filter(|one| one.1)
            .map(|one| one.0)
            .collect();
        let mut diagnosis = Diagnosis {
            missing,
            ..Diagnosis::new(Blocked, detail)
        }
        .with_new_nodes(placement, lacking.saturating_sub(spares));
        if states.iter().any(|state| *state != NodeState::Lost) {
            diagnosis.case = Unknown;
            diagnosis
                .detail
                .extend(["; it repairs itself with the return of ", &list(absent)]);
        } else if diagnosis.missing.is_empty() {
            diagnosis.case = Repairing;
            diagnosis
                .detail
                .push_str("; the cluster has the servers to replace the others; if that takes over two minutes, lower `num_replicas` to those that respond, and raise it again");
        } else if lacks_quorum {
            diagnosis.detail.push_str("; messages that had reached only the lost servers are lost, and consumers can start again");
            diagnosis = self.unless_outdated(seen, diagnosis);
        }
        Some(diagnosis)
    }

    /// A server that was down can be the only one left. The cluster needs the same repair, but then the backup has more.
    fn unless_outdated(self, seen: &SeenStream, diagnosis: Diagnosis) -> Diagnosis {
        let newer = self
            .best_backup()
            .filter(|backup| seen.ends_before(backup.last_sequence, backup.taken_at));
        let Some(backup) = newer.filter(|_| !self.is_dismissed()) else {
            return diagnosis;
        };
        let nodes = list(seen.replicas.keys());
        let restore = self.restore(
            backup,
            &format!(
                "most of its servers are lost, and its replica on {nodes} is older than its backup"
            ),
        );
        Diagnosis {
            // The servers with the newer messages are declared lost, and the replica has nothing newer than the backup.
            need: Need::Restore(Basis::Fact),
            missing: diagnosis.missing,
            new_nodes: diagnosis.new_nodes,
            ..restore
        }
    }

    fn judge_progress(self, seen: &SeenStream) -> Option<Diagnosis> {
        if let Some(slow) = self
            .undecided
            .iter()
            .find(|node| seen.peers.contains(*node))
        {
            return Some(Diagnosis::new(
                Unknown,
                format!("{slow} has not reported its replica in time"),
            ));
        } else if seen.leaders() != 1 {
            let replicas =
                Vec::from_iter(seen.replicas.iter().map(|(node, one)| {
                    format!("{node} has {}", count(one.state.messages, "message"))
                }));
            return Some(
                Diagnosis::new(
                    Unknown,
                    format!(
                        "its replicas do not agree on a leader ({})",
                        list(&replicas)
                    ),
                )
                .needing(Need::Time, seen.replicas.keys()),
            );
        }
        let &(worst, node) = self.situation.differences(self.key, seen).first()?;
        let own = seen.replicas.get(node).map_or(0, |one| one.state.last_seq);
        let detail = format!(
            "its replica on {node} is at sequence {own} of {}",
            seen.info.state.last_seq
        );
        Some(match worst == Difference::CatchingUp {
            true => Diagnosis::new(Repairing, format!("{detail}, and is catching up")),
            false => Diagnosis::new(Unknown, format!("{detail}, and does not advance"))
                .needing(Need::Time, [node]),
        })
    }
}
