//! Orders the remedies: stop the damage, save what exists, repair the cluster, and restore last.
//!
//! If most replicas of a stream are lost, the surviving disk is copied before the lost servers are removed. If most of
//! the meta group is lost, servers from 2.15 on get a lower quorum, and older clusters are salvaged and rebuilt.
//!
//! With an operator, the plan pushes the JWTs that the servers lack or have in an older version. An account without
//! streams whose JWT is only in older backups may have been deleted, so it is only listed as not checked.
//!
//! For an encrypted repository, the first step is to get the key, whose file replaces `KEY_FILE` in the commands.

use std::collections::BTreeSet;

use super::commands::{Commands, SOME_KEY};
use super::draft::Plan;
use super::finding::{Findings, list};
use super::result::{Action, Case, NodeState, Step};
use super::situation::{Situation, UNKNOWN_ACCOUNT};
use super::steps;
use crate::audit::{Severity, find_full_storage};
use crate::survey::Placement;

pub(super) fn plan(commands: Commands<'_>, findings: &Findings) -> Vec<Step> {
    let situation = commands.situation;
    let mut plan = Plan {
        commands,
        situation,
        findings,
        steps: Vec::new(),
    };
    let full = find_full_storage(situation.call())
        .into_iter()
        .filter(|one| one.severity == Severity::Critical);
    plan.steps.extend(
        full.map(|one| Step::new(Action::Inspect, format!("{}.", one.detail)).on(&one.node)),
    );
    let undecided = situation.undecided();
    if !undecided.is_empty() {
        plan.stop_clients();
        plan.steps.extend(
            undecided
                .iter()
                .map(|node| steps::check_node(node, situation.state_of(node))),
        );
    } else if !plan.repair_accounts() {
        plan.stop_clients();
        plan.steps.extend(
            situation
                .nodes_in(NodeState::Lost)
                .into_iter()
                .map(|node| steps::fence(node)),
        );
        let restores_of_salvages = plan.save_disks();
        plan.repair_cluster();
        plan.steps.extend(restores_of_salvages);
        plan.restore_backups();
    }
    let mut lines = plan.steps.iter().filter_map(|one| one.command.as_ref());
    if lines.any(|one| one.contains(&format!(" --identity {SOME_KEY} "))) {
        let text = format!(
            "Get the key of the encrypted repository before you change anything. Its file replaces {SOME_KEY} in the commands."
        );
        plan.steps.insert(0, Step::new(Action::Inspect, text));
    }
    plan.steps
}

impl Plan<'_> {
    /// Returns whether the servers need accounts or restarts. Until then, they do not show what is lost.
    fn repair_accounts(&mut self) -> bool {
        let Situation {
            health, last, jwts, ..
        } = self.situation;
        let mut lacking = health.unknown_accounts.clone();
        let used = last.streams.keys().map(|key| &key.account);
        lacking.extend(
            used.filter(|id| jwts.as_ref().is_some_and(|ids| !ids.contains(*id)))
                .cloned(),
        );
        let mut restarts = BTreeSet::from_iter(
            health
                .streams
                .keys()
                .flat_map(|key| health.detached(key, last)),
        );
        if !health.unknown_accounts.is_empty() {
            restarts.extend(last.roll_call.servers.keys().cloned());
        }
        let before = self.steps.len();
        for (id, name) in &self.situation.names {
            if let Some(fault) = self
                .situation
                .account_fault(id)
                .filter(|fault| *fault != UNKNOWN_ACCOUNT)
            {
                lacking.remove(id);
                let text = format!(
                    "Account {name} {fault}. Correct its JWT with `nsc` and push it, or correct the configuration of the servers."
                );
                self.steps.push(Step::new(Action::PushJwts, text));
            }
        }
        if !lacking.is_empty() {
            self.push_jwts(
                &lacking,
                self.situation.nodes_in(NodeState::Lost).is_empty(),
            );
        }
        self.steps
            .extend(restarts.iter().map(|node| steps::restart(node)));
        self.steps.len() > before
    }

    /// A restore pushes no JWT unless `all_respond`.
    fn push_jwts(&mut self, accounts: &BTreeSet<String>, all_respond: bool) {
        let names = list(accounts.iter().map(|id| self.situation.account_name(id)));
        let mut systems = self
            .commands
            .systems()
            .filter(|_| all_respond && self.situation.jwts.is_some());
        let saved = systems.find(|one| {
            accounts.iter().any(|id| {
                one.record
                    .accounts
                    .get(id)
                    .is_some_and(|entry| entry.jwt.is_some())
            })
        });
        let text = match (saved, &self.situation.jwts) {
            (Some(_), _) => format!(
                "Push the JWTs of {names}. If `nsc` has newer ones than this backup, use `nsc push --all` instead. For an account that you have deleted, pass --dismiss 'NAME/*'."
            ),
            (None, Some(_)) => format!("Push the JWTs of {names}, with `nsc push --all`."),
            (None, None) => format!(
                "Add these accounts to the configuration of the servers again, or repair their resolver: {names}."
            ),
        };
        self.steps.push(
            Step::new(Action::PushJwts, text)
                .by(saved.map(|one| self.commands.push_jwts(one, true))),
        );
    }

    fn stop_clients(&mut self) {
        let streams = self.streams(|one| one.case <= Case::NeedsRestore);
        if !streams.is_empty() {
            let text = [
                "Stop the publishers and consumers of",
                ". Also stop the backups, and anything that deletes old ones.",
            ];
            self.steps
                .push(self.step_for(Action::StopClients, text, &streams));
        }
    }

    fn repair_cluster(&mut self) {
        let (situation, call) = (self.situation, self.situation.call());
        if situation.needs_rebuild() {
            self.steps.push(steps::rebuild());
            if let Some(accounts) = &situation.jwts {
                self.push_jwts(accounts, true);
            }
            return;
        }
        if situation.lacks_meta_quorum() {
            let survivors = call.meta_quorum().map_or(1, |group| group.responding);
            self.steps.push(steps::rescue(self.commands, survivors));
        }
        // A new member raises the quorum, so the lost ones leave first.
        self.steps.extend(
            call.absent()
                .map(|member| steps::remove(self.commands, member)),
        );
        let mut needs = Vec::from_iter(
            self.findings
                .values()
                .filter_map(|one| one.new_nodes.as_ref()),
        );
        needs.sort_by_key(|(placement, _)| {
            std::cmp::Reverse((placement.tags.len(), placement.cluster.is_some()))
        });
        let mut added = Vec::<&Placement>::new();
        for (placement, number) in needs {
            let suitable = added.iter().filter(|one| one.implies(placement)).count();
            added.extend(std::iter::repeat_n(
                placement,
                number.saturating_sub(suitable),
            ));
        }
        let unique_tag = call
            .servers
            .values()
            .next()
            .map_or("", |one| one.setting("unique_tag"));
        self.steps.extend(
            added
                .into_iter()
                .map(|placement| steps::add(placement, unique_tag)),
        );
    }
}
