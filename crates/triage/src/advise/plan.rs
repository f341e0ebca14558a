//! Chooses the least harmful plan that works. It is a pure function of the outage.
//!
//! A plan deals with the first problem in [`Problem::of`], and the next triage finds the next problem. Every plan stops
//! the damage, saves what exists, repairs the servers, and restores last. Only facts lead to a measure that stops, deletes
//! or replaces. Whatever rests on a suspicion is inside a [`Measure::Decide`].

use std::collections::BTreeSet;

use super::measure::{Measure, Question};
use crate::outage::ServerState::{Empty, Full, JetstreamOff, Lost, Silent, Slow, Working};
use crate::outage::{Basis, GroupState, MetaState, Need, Outage, StreamState};
use crate::problem::Problem;
use lifeboat_engine::internal::copies::StreamKey;

/// The needs that only the user can confirm.
const SUSPICIONS: [Need; 4] = [
    Need::Restore(Basis::Suspicion),
    Need::Salvage(Basis::Suspicion),
    Need::Choice,
    Need::Positions,
];

pub(crate) fn plan(outage: &Outage) -> Vec<Measure> {
    let mut plan = Plan::new(outage);
    match Problem::of(outage) {
        Problem::AbsentServers => plan.bring_servers_back(),
        Problem::UnusableAccounts => plan.repair_accounts(),
        Problem::IrremovableServers => plan.replace_lost_servers(),
        Problem::LostServers => plan.remove_lost_servers(),
        Problem::FullServers => plan.make_room(),
        Problem::NoMetaLeader => plan.await_meta_leader(),
        Problem::NoStreams => plan
            .measures
            .extend([Measure::UpdateJwts, Measure::FindStreams]),
        Problem::FullAccounts | Problem::None => plan.repair_streams(),
    }
    plan.measures
}

struct Plan<'a> {
    outage: &'a Outage,
    measures: Vec<Measure>,
}

/// The plan for each problem.
impl Plan<'_> {
    fn bring_servers_back(&mut self) {
        let outage = self.outage;
        // A slow server still has its memory, which restarted servers would outvote.
        self.for_servers(Measure::Check, &outage.servers_in(&[Slow]));
        let silent = outage.servers_in(&[Silent]);
        if outage.may_overwrite && !silent.is_empty() {
            self.for_servers(Measure::CheckDisk, &silent);
            self.for_servers(Measure::Copy, &silent);
            self.measures.push(Measure::SaveDisks(silent.clone()));
            self.for_servers(Measure::Start, &silent);
        } else {
            self.for_servers(Measure::Check, &silent);
        }
        self.for_servers(Measure::MakeRoom, &outage.servers_in(&[JetstreamOff, Full]));
        self.for_servers(Measure::Restart, &outage.servers_in(&[JetstreamOff]));
    }

    /// The survivors keep running, and the empty servers copy from them.
    fn replace_lost_servers(&mut self) {
        self.secure_survivors();
        self.for_servers(Measure::Replace, &self.outage.servers_in(&[Lost]));
    }

    fn remove_lost_servers(&mut self) {
        self.secure_survivors();
        self.salvage(Basis::Fact);
        if self.outage.meta == MetaState::NoQuorum {
            self.measures.push(Measure::LowerQuorum);
        }
        // A new member raises the quorum, so the lost ones leave first.
        self.for_servers(Measure::Remove, &self.outage.servers_in(&[Lost]));
        self.add_servers();
        if !self.outage.has_server(&[Full]) {
            self.measures.push(Measure::UpdateJwts);
            self.repair_certain_losses();
        }
    }

    fn repair_accounts(&mut self) {
        self.measures.push(Measure::RepairAccounts);
        self.restart(&self.outage.detached_servers);
    }

    fn make_room(&mut self) {
        self.raise_account_limits();
        let full = self.outage.servers_in(&[Full]);
        self.for_servers(Measure::MakeRoom, &full);
        self.restart(&full);
    }

    fn await_meta_leader(&mut self) {
        let survivors = self.outage.servers_in(&[Working]);
        self.decide(Question::NoMetaLeader, Vec::new(), |remedy| {
            remedy.for_servers(Measure::Copy, &survivors);
            remedy.save_replicas(|_| true);
            remedy.for_servers(Measure::Restart, &survivors);
            remedy.decide(Question::NoMetaLeader, Vec::new(), |last_resort| {
                let all = last_resort.outage.servers_in(&[Working, Empty]);
                last_resort.for_servers(Measure::Stop, &all);
                last_resort.for_servers(Measure::Copy, &survivors);
                last_resort.save_replicas(|_| true);
                last_resort.measures.push(Measure::Rebuild);
            });
        });
    }

    fn repair_streams(&mut self) {
        self.salvage(Basis::Fact);
        self.add_servers();
        self.measures.push(Measure::UpdateJwts);
        self.repair_certain_losses();
        self.raise_account_limits();
        let full = self.outage.streams_needing(&[Need::Room]);
        self.for_streams(Measure::RaiseStreamLimits, full);
        self.ask_about_suspicions();
        // A restart would empty a stream that was just restored into memory, so it waits for the next plan.
        if self
            .outage
            .streams_needing(&[Need::Restore(Basis::Fact)])
            .is_empty()
        {
            self.restart(&self.nodes_for(Need::Restart));
            self.replace_damaged_replicas();
            let stuck = self.outage.streams_needing(&[Need::Time]);
            if !stuck.is_empty() {
                self.decide(Question::StuckStreams, stuck, |remedy| {
                    remedy.save_replicas(|stream| stream.need == Need::Time);
                    remedy.restart(&remedy.nodes_for(Need::Time));
                });
            }
            let stragglers = &self.outage.stragglers;
            if !stragglers.is_empty() {
                self.decide(Question::StuckServers, Vec::new(), |remedy| {
                    remedy.restart(stragglers)
                });
            }
        }
    }

    /// One server at a time, so that every stream keeps its quorum.
    fn replace_damaged_replicas(&mut self) {
        let Some(node) = self.nodes_for(Need::NewReplica).into_iter().next() else {
            return;
        };
        let is_damaged =
            |stream: &StreamState| stream.need == Need::NewReplica && stream.nodes.contains(&node);
        let streams = self.outage.streams_where(is_damaged);
        self.decide(Question::DamagedReplica, streams.clone(), |remedy| {
            remedy.save_memory(std::slice::from_ref(&node));
            remedy.measures.push(Measure::Stop(node.clone()));
            let moves = streams
                .into_iter()
                .map(|key| Measure::MoveReplica(node.clone(), key));
            remedy.measures.extend(moves);
            remedy.measures.push(Measure::Start(node.clone()));
        });
    }

    fn ask_about_suspicions(&mut self) {
        let suspects = self.outage.streams_needing(&SUSPICIONS);
        if !suspects.is_empty() {
            self.decide(Question::LostMessages, suspects, |remedy| {
                remedy.salvage(Basis::Suspicion);
                remedy.restore_salvages(Basis::Suspicion);
                remedy.for_streams(Measure::Repair, remedy.find_repairable());
            });
        }
        self.offer(Question::RepeatedWork, Need::Acceptance, None);
        self.offer(Question::NoBackup, Need::Backup, Some(Measure::FindBackups));
        // Most oddities are copies of damaged streams, which the repair of those ends.
        let salvages = [Basis::Fact, Basis::Suspicion].map(Need::Salvage);
        if self.find_repairable().is_empty() && self.outage.streams_needing(&salvages).is_empty() {
            self.offer(
                Question::Oddity,
                Need::Attention,
                Some(Measure::FollowLines),
            );
        }
    }
}

/// The parts that plans share.
impl<'a> Plan<'a> {
    fn new(outage: &'a Outage) -> Self {
        Self {
            outage,
            measures: Vec::new(),
        }
    }

    fn secure_survivors(&mut self) {
        let outage = self.outage;
        self.for_servers(Measure::Fence, &outage.servers_in(&[Lost]));
        if outage.meta == MetaState::NoQuorum {
            self.for_servers(Measure::Copy, &outage.servers_in(&[Working, Full]));
        }
        // Empty replicas can outvote the last one that has the messages.
        self.save_replicas(|stream| {
            stream.group == GroupState::NoQuorum || matches!(stream.need, Need::Salvage(_))
        });
    }

    fn save_replicas(&mut self, is_at_risk: impl Fn(&StreamState) -> bool) {
        let outage = self.outage;
        let at_risk =
            outage.streams_where(|stream| is_at_risk(stream) && !stream.holders.is_empty());
        let (in_memory, on_disk): (Vec<_>, Vec<_>) = at_risk
            .into_iter()
            .partition(|key| outage.streams[key].is_in_memory);
        self.for_streams(Measure::WarnOfMemory, in_memory);
        for key in &on_disk {
            self.for_servers(Measure::Copy, &outage.streams[key].holders);
        }
        self.for_streams(Measure::SaveReplicas, on_disk);
    }

    fn restart(&mut self, nodes: &[String]) {
        self.save_memory(nodes);
        self.for_servers(Measure::Restart, nodes);
    }

    /// Servers restart one after another, so only a stream in the memory of a single server is lost.
    fn save_memory(&mut self, nodes: &[String]) {
        let volatile = self.outage.streams_where(|stream| {
            stream.is_in_memory && matches!(&stream.holders[..], [only] if nodes.contains(only))
        });
        // A backup reads the leader, which a stuck stream lacks, or which is not the server with its messages.
        let (savable, unsavable): (Vec<_>, Vec<_>) = volatile.into_iter().partition(|key| {
            self.outage.meta == MetaState::Led && self.outage.streams[key].need != Need::Time
        });
        self.for_streams(Measure::StopClients, savable.clone());
        self.for_streams(Measure::BackUp, savable);
        self.for_streams(Measure::WarnOfMemory, unsavable);
    }

    fn salvage(&mut self, basis: Basis) {
        self.for_servers(Measure::Copy, &self.nodes_for(Need::Salvage(basis)));
        self.for_streams(
            Measure::Salvage,
            self.outage.streams_needing(&[Need::Salvage(basis)]),
        );
    }

    fn restore_salvages(&mut self, basis: Basis) {
        if !self
            .outage
            .streams_needing(&[Need::Salvage(basis)])
            .is_empty()
        {
            self.measures.push(Measure::RestoreSalvages);
        }
    }

    /// A repair takes all damaged streams, so it waits for the decision about the suspected ones.
    fn repair_certain_losses(&mut self) {
        self.restore_salvages(Basis::Fact);
        if self.outage.streams_needing(&SUSPICIONS).is_empty() {
            self.for_streams(Measure::Repair, self.find_repairable());
        }
    }

    fn find_repairable(&self) -> Vec<StreamKey> {
        let mut streams = self.outage.streams_where(|stream| {
            matches!(
                stream.need,
                Need::Restore(_) | Need::Choice | Need::Positions
            )
        });
        streams.retain(|key| !self.outage.full_accounts.contains(&key.account));
        streams
    }

    fn raise_account_limits(&mut self) {
        if !self.outage.full_accounts.is_empty() {
            self.measures.push(Measure::RaiseAccountLimits);
        }
    }

    fn add_servers(&mut self) {
        if self
            .outage
            .streams
            .values()
            .any(|stream| stream.lacks_servers)
        {
            self.measures.push(Measure::AddServers);
        }
    }

    fn nodes_for(&self, need: Need) -> Vec<String> {
        let streams = self
            .outage
            .streams
            .values()
            .filter(|stream| stream.need == need);
        let nodes: BTreeSet<_> = streams.flat_map(|stream| &stream.nodes).collect();
        nodes.into_iter().cloned().collect()
    }

    /// Asks a question about all streams with a need. Its remedy is at most one measure.
    fn offer(
        &mut self,
        question: Question,
        need: Need,
        measure: Option<fn(Vec<StreamKey>) -> Measure>,
    ) {
        let streams = self.outage.streams_needing(&[need]);
        if !streams.is_empty() {
            self.decide(question, streams.clone(), |remedy| {
                remedy
                    .measures
                    .extend(measure.map(|measure| measure(streams)));
            });
        }
    }

    fn decide(
        &mut self,
        question: Question,
        streams: Vec<StreamKey>,
        add_remedy: impl FnOnce(&mut Self),
    ) {
        let mut remedy = Self::new(self.outage);
        add_remedy(&mut remedy);
        self.measures.push(Measure::Decide {
            question,
            streams,
            remedy: remedy.measures,
        });
    }

    /// Adds a measure for each server that does not have it yet.
    fn for_servers(&mut self, measure: fn(String) -> Measure, nodes: &[String]) {
        for measure in nodes.iter().cloned().map(measure) {
            if !self.measures.contains(&measure) {
                self.measures.push(measure);
            }
        }
    }

    fn for_streams(&mut self, measure: fn(Vec<StreamKey>) -> Measure, streams: Vec<StreamKey>) {
        if !streams.is_empty() && !self.measures.contains(&measure(streams.clone())) {
            self.measures.push(measure(streams));
        }
    }
}
