//! Asks the person at the terminal. No question has a default, so a stray Enter decides nothing.

use std::path::Path;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use lifeboat_wait::pause_for;

use crate::cli::Triage as Arguments;
use crate::command::{Failure, interruption, unless};
use crate::exit::Exit;
use crate::ui;
use lifeboat_triage::internal::Step;
use lifeboat_triage::internal::recovery::Reply;

pub(super) struct Operator {
    pub(super) is_present: bool,
    /// Whether `--yes` answers the questions that need no work of a person.
    pub(super) has_agreed: bool,
    /// Whether standard output is reserved for the result.
    pub(super) wants_json: bool,
    stop: Shared<BoxFuture<'static, ()>>,
}

impl Operator {
    pub(super) fn new(arguments: &Arguments) -> Self {
        Self {
            wants_json: arguments.json,
            has_agreed: arguments.yes,
            is_present: ui::is_interactive(),
            stop: interruption().boxed().shared(),
        }
    }

    pub(super) fn tell(&self, text: &str) -> Result<(), Failure> {
        if self.wants_json {
            ui::status(text);
            return Ok(());
        }
        Ok(ui::print(text)?)
    }

    /// Drops the work if the user interrupts the recovery.
    pub(super) async fn unless_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        if self.stop.clone().now_or_never().is_some() {
            return Err(Failure::new(Exit::Interrupted, "interrupted"));
        }
        unless(self.stop.clone(), work).await
    }

    pub(super) async fn pause(&self, time: Duration) -> Result<(), Failure> {
        self.unless_stopped(pause_for(time).map(Ok)).await
    }

    /// Repeats a question until its answer is one of the choices. The answer `n` stops the recovery.
    async fn ask(
        &self,
        question: &str,
        choose: impl Fn(&str) -> Option<Reply>,
    ) -> Result<Reply, Failure> {
        if !self.is_present {
            return Err(Failure::new(
                Exit::Failed,
                "this step needs a person, so it needs a terminal",
            ));
        }
        loop {
            let text = question.to_owned();
            let asking = async { Ok(lifeboat_wait::spawn_blocking(move || ui::ask(&text)).await?) };
            match self.unless_stopped(asking).await?.as_deref() {
                Some("n" | "N" | "no") | None => {
                    return Err(Failure::new(Exit::Failed, "stopped at this step"));
                }
                Some(answer) => {
                    if let Some(reply) = choose(answer) {
                        return Ok(reply);
                    }
                }
            }
        }
    }

    /// Fails unless the user agrees to something that changes data, such as `this plan`.
    pub(super) async fn get_agreement(&self, subject: &str) -> Result<(), Failure> {
        if self.has_agreed {
            return Ok(());
        } else if !self.is_present {
            return Err(Failure::new(
                Exit::Failed,
                format!("{subject} needs a terminal, or --yes"),
            ));
        }
        self.ask(&format!("Carry out {subject}? [y/n]"), yes)
            .await?;
        Ok(())
    }

    /// Is ready when the user interrupts the recovery.
    pub(super) fn stop(&self) -> BoxFuture<'static, ()> {
        self.stop.clone().boxed()
    }

    /// A step can have to make a `directory`.
    pub(super) async fn await_completion(&self, directory: Option<&str>) -> Result<Reply, Failure> {
        loop {
            let question = "Answer y when you have done that, or n to stop. [y/n]";
            match (self.ask(question, yes).await?, directory) {
                (Reply::Yes, Some(directory)) if !Path::new(directory).is_dir() => {
                    ui::status(&format!("the current directory has no {directory} yet"));
                }
                (reply, _) => return Ok(reply),
            }
        }
    }

    pub(super) async fn ask_about_server(&self, node: &str) -> Result<Reply, Failure> {
        let question = "Answer y when you have done that, `lost` if it will never return with its disk, `lost NAME` for a server that is not named, or n to stop. [y/lost/n]";
        self.ask(question, |answer| {
            let words: Vec<_> = answer
                .split([' ', ','])
                .filter(|word| !word.is_empty())
                .collect();
            match words[..] {
                ["lost"] => Some(Reply::Lost(vec![node.to_owned()])),
                ["lost", ref names @ ..] => Some(Reply::Lost(
                    names.iter().map(|name| (*name).to_owned()).collect(),
                )),
                _ => yes(answer),
            }
        })
        .await
    }

    pub(super) async fn decide(&self, step: &Step) -> Result<Reply, Failure> {
        let mut keys = Vec::new();
        for (answer, number) in step.answers.iter().zip(1..) {
            self.tell(&format!("  {number}: {}", answer.text))?;
            keys.push(number.to_string());
        }
        if !self.is_present {
            return Ok(Reply::Skip);
        }

        let question = format!(
            "Choose a number, w to wait and look again, s to skip this, or n to stop. [{}/w/s/n]",
            keys.join("/")
        );
        self.ask(&question, |answer| match answer {
            "w" => Some(Reply::LookAgain),
            "s" => Some(Reply::Skip),
            _ => keys.iter().position(|key| key == answer).map(Reply::Answer),
        })
        .await
    }
}

fn yes(answer: &str) -> Option<Reply> {
    matches!(answer, "y" | "Y" | "yes").then_some(Reply::Yes)
}
