//! A plan while its steps are added.

use super::commands::{Commands, SOME_CONTEXT};
use super::finding::{Finding, Findings, list};
use super::result::{Action, Step};
use super::situation::Situation;
use crate::copies::StreamKey;

pub(super) struct Plan<'a> {
    pub(super) commands: Commands<'a>,
    pub(super) situation: &'a Situation,
    pub(super) findings: &'a Findings,
    pub(super) steps: Vec<Step>,
}

impl<'a> Plan<'a> {
    pub(super) fn streams(&self, is_meant: impl Fn(&Finding) -> bool) -> Vec<&'a StreamKey> {
        self.findings
            .iter()
            .filter(|(_, one)| is_meant(one))
            .map(|(key, _)| key)
            .collect()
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
