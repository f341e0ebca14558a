//! A plan while its steps are worded.

use super::commands::{Commands, show_backup};
use crate::diagnosis::{Diagnoses, list};
use crate::result::{Action, Step};
use crate::situation::Situation;
use crate::task::{Invocation, SOME_CONTEXT, Task};
use lifeboat_client::internal::option_words;
use lifeboat_engine::internal::copies::StreamKey;

const SYNC_DISKS: &str =
    "Run `sync` on each server, because nats-server does not flush a restored stream to its disk.";

/// How the options of the next triage differ from those of this one.
#[derive(Clone, Default, PartialEq)]
pub(super) struct NextTriage {
    /// The directories into which the plan saves streams.
    pub(crate) backups: Vec<String>,
    /// The diagnoses that no place can record as intended.
    pub(crate) dismissals: Vec<String>,
    /// Whether running servers have the names of the lost ones by then.
    pub(super) has_replaced_servers: bool,
}

impl NextTriage {
    /// Returns the step that repeats the triage. It has a command only if that changes.
    pub(crate) fn step(&self, commands: Commands<'_>, text: &str) -> Step {
        let is_changed = *self != Self::default();
        Step {
            command: is_changed.then(|| self.invocation(commands).line()),
            task: Some(Task::Accept(self.dismissals.clone())),
            ..Step::new(Action::TriageAgain, text)
        }
    }

    pub(crate) fn backup_words(&self) -> impl Iterator<Item = String> {
        let directories = self.backups.iter();
        directories.flat_map(|directory| option_words("--backups", directory))
    }

    /// Returns the options of that triage, except for the lost servers.
    pub(crate) fn words(&self, commands: Commands<'_>) -> Vec<String> {
        let given = commands.options.dismissed.iter().map(glob::Pattern::as_str);
        let patterns = given.chain(self.dismissals.iter().map(String::as_str));
        let mut words = commands.shared_words();
        words.extend_from_slice(&commands.options.triage_words);
        words.extend(self.backup_words());
        words.extend(patterns.flat_map(|pattern| option_words("--accept", pattern)));
        words
    }

    fn invocation(&self, commands: Commands<'_>) -> Invocation {
        let options = commands.options;
        let mut words = self.words(commands);
        if !self.has_replaced_servers {
            words.extend(
                options
                    .lost
                    .iter()
                    .flat_map(|node| option_words("--lost", node)),
            );
        }
        Invocation::new(&["triage"], &words)
    }
}

pub(super) struct Draft<'a> {
    pub(crate) commands: Commands<'a>,
    pub(crate) situation: &'a Situation,
    pub(crate) diagnoses: &'a Diagnoses,
    pub(crate) steps: Vec<Step>,
    /// They wait for the repair of the cluster.
    pub(super) restores_of_salvages: Vec<Step>,
    pub(crate) next: NextTriage,
    /// The end of the names of new directories.
    pub(super) suffix: String,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(commands: Commands<'a>, diagnoses: &'a Diagnoses) -> Self {
        Self {
            commands,
            situation: commands.situation,
            diagnoses,
            steps: Vec::new(),
            restores_of_salvages: Vec::new(),
            next: NextTriage::default(),
            suffix: (commands.situation.observed.last.time_ns / 1_000_000_000).to_string(),
        }
    }

    /// Begins the steps of an answer to the next step.
    pub(super) fn branch(&self) -> Self {
        Self {
            next: self.next.clone(),
            suffix: format!("{}-{}", self.suffix, self.steps.len() + 1),
            ..Self::new(self.commands, self.diagnoses)
        }
    }

    /// Returns the steps, followed by the next triage.
    pub(super) fn finish(mut self) -> Vec<Step> {
        let text = if self.steps.is_empty() {
            "Repeat the triage for up to two minutes. If nothing advances, do what the lines above say, and read the logs of the servers."
        } else if self
            .steps
            .iter()
            .any(|step| step.action == Action::StopClients)
        {
            "Run the triage again, and follow its plan. Once the system is healthy, take a backup, and then start the clients."
        } else {
            "Run the triage again, and follow its plan."
        };
        if self.steps.iter().any(|step| step.action == Action::Restore) {
            self.steps.push(Step::new(Action::SyncDisks, SYNC_DISKS));
        }
        self.steps.push(self.next.step(self.commands, text));
        self.steps
    }

    pub(super) fn advise(&mut self, action: Action, text: [&str; 2], keys: &[StreamKey]) {
        self.steps
            .push(self.step_for(action, text, &Vec::from_iter(keys)));
    }

    /// Returns a command that shows the backup of a single stream, or else what the audit finds. An audit compares no messages of
    /// copies, so the lines about those are their only evidence.
    pub(super) fn evidence_for(&self, keys: &[StreamKey]) -> Option<Invocation> {
        if let [key] = keys
            && let Some(backup) = &self.diagnoses[key].evidence
        {
            return Some(show_backup(&backup.path));
        }
        let has_fork = keys
            .iter()
            .any(|key| self.situation.forks.contains_key(key));
        (!has_fork).then(|| self.commands.audit(keys))
    }

    /// Returns the step that records the losses of these streams as intended, if a place can record any.
    pub(crate) fn acceptance(&self, keys: &[StreamKey]) -> Option<Step> {
        let names = keys
            .iter()
            .flat_map(|key| self.diagnoses[key].acceptances.clone());
        let mut names = Vec::from_iter(names);
        names.dedup();
        let text = match names.len() {
            0 => return None,
            1 => [
                "Accept the difference between",
                " and its backup, so that audits no longer report it. That deletes nothing.",
            ],
            _ => [
                "Accept the differences between",
                " and their backups, so that audits no longer report them. That deletes nothing. Leave out the names that need a repair.",
            ],
        };
        let mut words = self.commands.shared_words();
        words.extend(self.next.backup_words());
        if names.iter().any(|name| name.starts_with('-')) {
            words.extend([String::from("--")].into_iter().chain(names));
        } else {
            words.splice(..0, names);
        }
        let step = self.step_for(Action::Accept, text, &Vec::from_iter(keys));
        Some(step.by(Invocation::new(&["accept"], &words)))
    }

    /// Adds a step that writes a backup for the next triage.
    pub(super) fn push_saving(&mut self, step: Step, directory: String) {
        self.next.backups.push(directory.clone());
        self.steps.push(Step {
            output: Some(directory),
            is_output_compared: true,
            ..step
        });
    }

    /// Creates a step whose text has the names of its streams between two parts.
    pub(super) fn step_for(
        &self,
        action: Action,
        [before, after]: [&str; 2],
        keys: &[&StreamKey],
    ) -> Step {
        let streams = Vec::from_iter(keys.iter().map(|key| self.situation.label(key)));
        let text = format!("{before} {}{after}", list(&streams));
        Step {
            streams,
            ..Step::new(action, text)
        }
    }

    pub(crate) fn in_account(&self, mut step: Step, id: &String, invocation: Invocation) -> Step {
        if !self.situation.logins.contains_key(id) {
            step.text.extend([
                " Replace ",
                SOME_CONTEXT,
                " by a context of account ",
                self.situation.account_name(id),
                ".",
            ]);
        }
        step.by(self.commands.in_account(id, invocation))
    }
}
