//! A drill of the table: its scenario, the files beside it, and what happens outside of it.

use serde_json::json;

use super::lab::Action;

/// Backs up the account into the directory `b`.
pub(super) const BACK_UP: &str = "lifeboat backup account \"$LIFEBOAT_WORK/b\"";
/// Restores what [`BACK_UP`] has saved.
pub(super) const RESTORE: &str = "lifeboat restore account \"$LIFEBOAT_WORK/b\"";

/// A scenario is built from its setup, and then step by step. Its commands can use those of `live::COMMANDS`.
#[derive(Debug)]
pub(super) struct Case {
    pub(super) scenario: String,
    pub(super) files: Vec<File>,
    pub(super) driver: Driver,
}

/// An executable file beside the scenario.
#[derive(Debug)]
pub(super) struct File {
    pub(super) name: &'static str,
    pub(super) content: String,
}

#[derive(Debug)]
pub(super) enum Driver {
    /// `drill run` runs all steps.
    Drill,
    /// A lab runs the steps, between the actions of other clients.
    Lab(Vec<Action>),
}

impl Case {
    /// `setup` is the TOML of everything but the steps.
    pub(super) fn new(setup: &str) -> Self {
        Self {
            scenario: format!("name = 'case'\nguarantee = 'own'\nabout = 'A runbook.'\n{setup}\n"),
            files: Vec::new(),
            driver: Driver::Drill,
        }
    }

    pub(super) fn in_lab(setup: &str, actions: Vec<Action>) -> Self {
        let mut case = Self::new(setup);
        for action in &actions {
            if let Action::Step(step) = action {
                case = case.step(step);
            }
        }
        case.driver = Driver::Lab(actions);
        case
    }

    /// Accepts that the restore destroys messages. The setup must have `expect` as dotted keys, before any table.
    pub(super) fn may_destroy(mut self) -> Self {
        self.scenario
            .insert_str(0, "expect.max_destroyed = 'any'\n");
        self
    }

    pub(super) fn file(mut self, name: &'static str, content: &str) -> Self {
        let content = content.to_owned();
        self.files.push(File { name, content });
        self
    }

    pub(super) fn script(self, name: &'static str, commands: &str) -> Self {
        self.file(name, &format!("#!/bin/sh\nset -eu\n{commands}\n"))
    }

    pub(super) fn step(mut self, step: &str) -> Self {
        self.scenario.extend(["[[step]]\n", step, "\n"]);
        self
    }

    pub(super) fn steps(self, steps: &[&str]) -> Self {
        steps.iter().fold(self, |case, step| case.step(step))
    }

    /// Lets the clients work for a time such as `500ms`.
    pub(super) fn run(self, duration: &str) -> Self {
        self.step(&format!("run = '{duration}'"))
    }

    pub(super) fn publish(self, stream: &str, messages: u64) -> Self {
        self.step(&format!(
            "publish = {{ stream = '{stream}', messages = {messages} }}"
        ))
    }

    /// Runs a command that the scenario declares as neither a backup nor a restore.
    pub(super) fn exec(self, command: &str) -> Self {
        self.step(&format!("exec = {{ command = {} }}", json!(command)))
    }

    /// Runs a command that makes the backup `b`.
    pub(super) fn back_up(self, command: &str) -> Self {
        let command = json!(command);
        self.step(&format!("exec = {{ command = {command}, backup = 'b' }}"))
    }

    /// Runs a command that has to restore the backup `b`.
    pub(super) fn restore(self, command: &str) -> Self {
        let command = json!(command);
        self.step(&format!("exec = {{ command = {command}, restores = 'b' }}"))
    }

    /// Replaces all servers with empty ones.
    pub(super) fn lose_disks(self) -> Self {
        self.steps(&["kill_all = { wipe = true }", "start_all = {}"])
    }
}
