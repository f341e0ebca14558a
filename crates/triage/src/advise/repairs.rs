//! The steps that bring messages back. One command repairs all streams, because only its plan knows their copies.

use std::collections::BTreeSet;

use super::draft::Draft;
use super::steps::FOLLOW_LINES;
use crate::audit::SavedSystem;
use crate::diagnosis::list;
use crate::evidence::Remedy;
use crate::result::{Action, Step};
use crate::situation::Situation;
use crate::task::Invocation;
use lifeboat_engine::internal::copies::StreamKey;

const REPAIR: [&str; 2] = [
    "Repair",
    ". The command plans for mirrors and sources too, and saves what it replaces. Clients and backups can keep running.",
];

impl Draft<'_> {
    /// The command gets no `--lost`, because earlier steps have removed or replaced those servers.
    pub(super) fn repair_streams(&mut self, keys: &[StreamKey]) {
        let commands = self.commands;
        let keys: Vec<_> = keys.iter().collect();
        let mut words = self.next.words(commands);
        let mut backups = keys
            .iter()
            .filter_map(|key| self.diagnoses[*key].evidence.as_ref());
        let placeholder = backups.find_map(|backup| commands.missing_identity(&backup.path));
        words.extend(placeholder.into_iter().flatten());
        let start: &[&str] = if commands.options.is_for_program {
            &["triage", "--apply", "--yes"]
        } else {
            &["triage", "--apply"]
        };

        let mut step = self.step_for(Action::Restore, REPAIR, &keys);
        step.destructive = !self.situation.observed.last.streams.is_empty();
        step.text.extend(self.describe_lacking_logins(&keys));
        step.text.extend(self.describe_read_only_logins(&keys));
        if self.steps.iter().any(|step| step.action == Action::AddNode) {
            step = step.repeated("until the new servers have joined");
        }
        self.steps.push(step.by(Invocation::new(start, &words)));
    }

    /// Offers the repair for the streams that it can change. The lines of the others say what to do.
    pub(super) fn follow_lines(&mut self, keys: &[StreamKey]) {
        let (repairable, others): (Vec<_>, Vec<_>) = keys.iter().cloned().partition(|key| {
            let evidence = self.commands.evidence_of(key, &self.diagnoses[key]);
            evidence.remedy != Remedy::None
        });
        if !others.is_empty() {
            self.advise(Action::Inspect, FOLLOW_LINES, &others);
        }
        if !repairable.is_empty() {
            self.repair_streams(&repairable);
        }
    }

    pub(super) fn restore_foreign_system(&mut self, saved: &SavedSystem) {
        let text = "Restore all of its streams. Then take a backup; a repository needs --adopt-account for that.";
        let step = Step::new(Action::Restore, text);
        self.steps
            .push(step.by(self.commands.restore_everything(saved)));
    }

    /// Without any login, the repair tries those with which the backups were taken.
    fn describe_lacking_logins(&self, keys: &[&StreamKey]) -> Option<String> {
        let Situation { logins, jwts, .. } = self.situation;
        let has_given_logins = !self.commands.options.logins.sources().is_empty();
        if !has_given_logins && !self.commands.saved_logins().is_empty() {
            return None;
        }
        // No login works before the JWT of its account is pushed.
        let is_known =
            |id: &String| !has_given_logins || jwts.as_ref().is_none_or(|all| all.contains(id));
        let accounts = keys.iter().map(|key| &key.account);
        let lacking: BTreeSet<_> = accounts
            .filter(|id| !logins.contains_key(*id) && is_known(id))
            .collect();
        let names = list(
            lacking
                .into_iter()
                .map(|id| self.situation.account_name(id)),
        );
        (!names.is_empty()).then(|| {
            format!(" Add a --context of {names}. For an account with a new key or name, use `lifeboat restore account` instead, then pass --accept.")
        })
    }

    fn describe_read_only_logins(&self, keys: &[&StreamKey]) -> Option<String> {
        let ids = self.situation.read_only_logins.iter();
        let ids = ids.filter(|id| keys.iter().any(|key| key.account == **id));
        let names = list(ids.map(|id| self.situation.account_name(id)));
        (!names.is_empty()).then(|| {
            format!(" The login of {names} may not restore streams. Use a user with the permissions for restores, which the command lists.")
        })
    }
}
