//! The steps that give the servers their accounts back.
//!
//! With an operator, the plan pushes the JWTs that the servers lack or have in an older version. An account without
//! streams whose JWT is only in older backups may have been deleted, so it is only listed as not checked.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::Draft;
use crate::audit::SavedSystem;
use crate::diagnosis::list;
use crate::result::{Action, NodeState, Step};
use crate::situation::UNKNOWN_ACCOUNT;
use lifeboat_engine::internal::survey::GLOBAL_ACCOUNT;

/// The global account has no JWT, and no setting gives it JetStream beside named accounts.
const MOVE_GLOBAL_STREAMS: &str = "The streams of $G are from before the servers had named accounts, and no client can reach them. \
    Save them with `lifeboat salvage DISK... --account '$G' --out global`, from copies of the disks that have them. \
    Put them into a named account with `lifeboat restore account global/* --allow other-account --context NAME`. \
    When that has succeeded, remove them with `nats server account purge '$G'`.";

impl Draft<'_> {
    pub(super) fn repair_accounts(&mut self) {
        let mut lacking = self.situation.lacking_accounts();
        for (id, name) in &self.situation.names {
            if let Some(fault) = self
                .situation
                .account_fault(id)
                .filter(|fault| *fault != UNKNOWN_ACCOUNT)
            {
                lacking.remove(id);
                self.steps.push(if id == GLOBAL_ACCOUNT {
                    Step::new(Action::Inspect, MOVE_GLOBAL_STREAMS)
                } else {
                    let text = format!(
                        "Account {name} {fault}. Correct its JWT with `nsc` and push it, or correct the configuration of the servers."
                    );
                    Step::new(Action::PushJwts, text)
                });
            }
        }
        if !lacking.is_empty() {
            self.push_jwts(&lacking);
        }
    }

    pub(super) fn update_jwts(&mut self) {
        self.push_saved_jwts();
        self.push_newer_jwts();
    }

    /// A restore pushes no JWT unless all servers respond.
    fn push_jwts(&mut self, accounts: &BTreeSet<String>) {
        let all_respond = self.situation.nodes_in(NodeState::Lost).is_empty();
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
                "Push the JWTs of {names}. If `nsc` has newer ones than this backup, use `nsc push --all` instead. For an account that you have deleted, pass --accept 'NAME/*'."
            ),
            (None, Some(_)) => format!("Push the JWTs of {names}, with `nsc push --all`."),
            (None, None) => format!(
                "Add these accounts to the configuration of the servers again, or repair their resolver: {names}."
            ),
        };
        let step = Step::new(Action::PushJwts, text);
        self.steps.push(match saved {
            Some(saved) => step.by(self.commands.push_jwts(saved, true)),
            None => step,
        });
    }

    /// Accounts without streams are lost with the resolver too.
    fn push_saved_jwts(&mut self) {
        let (options, saved) = (self.commands.options, self.commands.systems().next());
        let (Some(all), Some(saved), Some(known)) = (&options.backups, saved, &self.situation.jwts)
        else {
            return;
        };
        let is_known = |id: &str, name: &str| known.contains(id) || options.dismisses_account(name);
        let (lost, _) = all.split_lost_jwts(is_known);
        let names = list(lost);
        if !names.is_empty() {
            let text = format!(
                "Push the JWTs of {names}, which only the backup has. For an account that you have deleted, pass --accept 'NAME/*'."
            );
            self.steps
                .push(Step::new(Action::PushJwts, text).by(self.commands.push_jwts(saved, true)));
        }
    }

    /// An older JWT can lack limits, imports and revocations.
    fn push_newer_jwts(&mut self) {
        let mut by_backup = BTreeMap::<_, (_, Vec<_>)>::new();
        for id in &self.situation.outdated {
            let name = self.situation.account_name(id);
            let issued_at = |one: &&SavedSystem| one.record.accounts.get(id)?.jwt_issued_at;
            if let Some(saved) = self.commands.systems().max_by_key(issued_at)
                && !self.commands.options.dismisses_account(name)
            {
                by_backup
                    .entry(&saved.location)
                    .or_insert((saved, Vec::new()))
                    .1
                    .push(name);
            }
        }
        for (saved, names) in by_backup.into_values() {
            let text = format!(
                "Push the JWTs of {}, because the servers have older ones than this backup. If `nsc` has newer ones, use `nsc push --all` instead.",
                list(names)
            );
            self.steps
                .push(Step::new(Action::PushJwts, text).by(self.commands.push_jwts(saved, false)));
        }
    }
}
