//! A plan while its steps are worded.

use super::commands::{Commands, SOME_CONTEXT, line, login_words, show_backup};
use super::finding::{Findings, list};
use super::result::{Action, Step};
use super::situation::Situation;
use crate::copies::StreamKey;
use crate::jetstream::option_words;

/// How the options of the next triage differ from those of this one.
#[derive(Clone, Default, PartialEq)]
pub(super) struct NextTriage {
    /// The directories into which the plan saves streams.
    pub(super) backups: Vec<String>,
    pub(super) dismissals: Vec<String>,
    /// Whether running servers have the names of the lost ones by then.
    pub(super) has_replaced_servers: bool,
}

impl NextTriage {
    /// Returns nothing if the command stays the same.
    pub(super) fn command(&self, commands: Commands<'_>) -> Option<String> {
        let options = commands.options;
        let mut words = options.system_words.clone();
        words.extend(options.logins.sources().iter().flat_map(login_words));
        words.extend_from_slice(&options.backup_words);
        words.extend_from_slice(&options.triage_words);
        words.extend(
            self.backups
                .iter()
                .flat_map(|directory| option_words("--backups", directory)),
        );
        let patterns = options
            .dismissed
            .iter()
            .map(glob::Pattern::as_str)
            .chain(self.dismissals.iter().map(String::as_str));
        words.extend(patterns.flat_map(|pattern| option_words("--dismiss", pattern)));
        if !self.has_replaced_servers {
            words.extend(
                options
                    .lost
                    .iter()
                    .flat_map(|node| option_words("--lost", node)),
            );
        }
        (*self != Self::default()).then(|| line(&["lifeboat", "triage"], &words))
    }
}

pub(super) struct Draft<'a> {
    pub(super) commands: Commands<'a>,
    pub(super) situation: &'a Situation,
    pub(super) findings: &'a Findings,
    pub(super) steps: Vec<Step>,
    /// They wait for the repair of the cluster.
    pub(super) restores_of_salvages: Vec<Step>,
    pub(super) next: NextTriage,
    /// The end of the names of new directories.
    pub(super) suffix: String,
}

impl<'a> Draft<'a> {
    pub(super) fn new(commands: Commands<'a>, findings: &'a Findings) -> Self {
        Self {
            commands,
            situation: commands.situation,
            findings,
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
            ..Self::new(self.commands, self.findings)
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
        self.steps
            .push(Step::new(Action::TriageAgain, text).by(self.next.command(self.commands)));
        self.steps
    }

    pub(super) fn advise(&mut self, action: Action, text: [&str; 2], keys: &[StreamKey]) {
        self.steps
            .push(self.step_for(action, text, &Vec::from_iter(keys)));
    }

    /// Returns a command that shows the backup of a single stream, or else what the audit finds.
    pub(super) fn evidence_for(&self, keys: &[StreamKey]) -> String {
        if let [key] = keys
            && let Some(backup) = &self.findings[key].evidence
        {
            return show_backup(&backup.path);
        }
        self.commands.audit(keys)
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

    pub(super) fn in_account(&self, mut step: Step, id: &String, words: &[&str]) -> Step {
        if !self.situation.logins.contains_key(id) {
            step.text.extend([
                " Replace ",
                SOME_CONTEXT,
                " by a context of account ",
                self.situation.account_name(id),
                ".",
            ]);
        }
        step.by(self.commands.in_account(id, words))
    }
}
