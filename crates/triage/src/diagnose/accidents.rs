//! Lists the accidents of a triage, with what the servers add to them.

use crate::audit::has_restarted_since;
use crate::diagnosis::{Diagnoses, Diagnosis};
use crate::result::{Case, NodeState};
use crate::situation::Situation;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{AbsenceKind, accidents_of};
use lifeboat_model::internal::accident::{Accident, Cause, Damage, order};

pub(crate) fn find_accidents(situation: &Situation, diagnoses: &Diagnoses) -> Vec<Accident> {
    let accidents = diagnoses
        .iter()
        .flat_map(|(key, diagnosis)| situation.accidents_of(key, diagnosis));
    order(accidents.collect())
}

impl Situation {
    fn accidents_of(&self, key: &StreamKey, diagnosis: &Diagnosis) -> Vec<Accident> {
        // A stream that no server lists can be on a silent one, and a mirror can be copying its upstream again.
        let is_gone = self.is_certainly_gone(key, diagnosis);
        let absences = self.absences.get(key).into_iter().flatten();
        let absences = absences.filter(|absence| {
            diagnosis.case != Case::Repairing
                && (is_gone || absence.kind != AbsenceKind::StreamGone)
        });
        let mut accidents = accidents_of(absences);
        for accident in &mut accidents {
            accident.stream = self.label(key);
            if accident.cause.is_none() {
                self.add_cause(key, accident);
            }
        }
        accidents
    }

    fn is_certainly_gone(&self, key: &StreamKey, diagnosis: &Diagnosis) -> bool {
        let health = &self.observed.health;
        let has_all_lists =
            self.undecided().is_empty() && self.call().is_led() && health.is_complete();
        !health.streams.contains_key(key)
            && match diagnosis.case {
                Case::NeedsRestore | Case::NeedsSalvage => true,
                // The repair of a lost copy can depend on a decision about its upstream.
                Case::Unknown => has_all_lists,
                Case::Blocked | Case::Repairing | Case::Healthy => false,
            }
    }

    fn add_cause(&self, key: &StreamKey, accident: &mut Accident) {
        // A server can cut a stream off at the damage.
        let is_cut = matches!(accident.damage, Damage::MessagesGone | Damage::RolledBack);
        if is_cut && self.dropped_bytes.contains_key(key) {
            accident.damage = Damage::Corrupted;
        }
        if !accident.damage.ends_history() {
            return;
        }
        let lost = self.nodes_in(NodeState::Lost);
        let listed = self.listed.get(&key.account);
        let is_assigned = listed.is_some_and(|names| names.contains(&key.name));
        accident.cause = if self.seen(key).is_none() && is_assigned && !lost.is_empty() {
            Some(Cause::LostServers(lost.into_iter().cloned().collect()))
        } else {
            self.find_restart(key, accident).map(Cause::Restart)
        };
    }

    /// Returns the servers of a stream, if enough of them have restarted in the period of an accident to lose its messages.
    fn find_restart(&self, key: &StreamKey, accident: &Accident) -> Option<Vec<String>> {
        let seen = self.seen(key);
        let restarted = self.starts_ns.iter().filter(|(node, start_ns)| {
            accident.period.contains(**start_ns)
                && seen.is_none_or(|seen| seen.peers.contains(*node))
        });
        let restarted: Vec<_> = restarted.map(|(node, _)| node.clone()).collect();
        let are_enough = match seen {
            Some(seen) => {
                has_restarted_since(seen, &self.starts_ns, accident.period.start_ns().into())
            }
            None => restarted.len() == self.nodes.len(),
        };
        (are_enough && !restarted.is_empty()).then_some(restarted)
    }
}
