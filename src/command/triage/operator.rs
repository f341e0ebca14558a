//! Asks the person at the terminal. No question has a default, so a stray Enter decides nothing.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use lifeboat_wait::pause_for;

use crate::command::{Failure, interruption, unless};
use crate::exit::Exit;
use crate::ui;
use lifeboat_engine::triage::{Answer, Step};

pub(super) struct Operator {
    pub(super) is_present: bool,
    stop: Shared<BoxFuture<'static, ()>>,
}

/// What the user has found out about a silent server.
pub(super) enum ServerReport {
    Checked,
    Lost(Vec<String>),
}

pub(super) enum Decision<'a> {
    Answer(&'a Answer),
    LookAgain,
    Skip,
}

impl Operator {
    pub(super) fn new() -> Self {
        Self {
            is_present: ui::is_interactive(),
            stop: interruption().boxed().shared(),
        }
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

    /// Repeats a question until its answer is one of the choices. `n` stops the recovery.
    async fn ask<T>(
        &self,
        question: &str,
        choose: impl Fn(&str) -> Option<T>,
    ) -> Result<T, Failure> {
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
                    if let Some(choice) = choose(answer) {
                        return Ok(choice);
                    }
                }
            }
        }
    }

    pub(super) async fn allow(&self) -> Result<(), Failure> {
        self.ask("Carry out this destructive step? [y/n]", |answer| {
            is_yes(answer).then_some(())
        })
        .await
    }

    pub(super) async fn await_completion(&self) -> Result<(), Failure> {
        self.ask(
            "Answer y when you have done that, or n to stop. [y/n]",
            |answer| is_yes(answer).then_some(()),
        )
        .await
    }

    pub(super) async fn ask_about_server(&self, node: &str) -> Result<ServerReport, Failure> {
        let question = "Answer y when you have done that, `lost` if it will never return with its disk, `lost NAME` for a server that is not named, or n to stop. [y/lost/n]";
        self.ask(question, |answer| {
            match Vec::from_iter(answer.split([' ', ',']).filter(|word| !word.is_empty()))[..] {
                ["lost"] => Some(ServerReport::Lost(vec![node.to_owned()])),
                ["lost", ref names @ ..] => Some(ServerReport::Lost(
                    names.iter().map(|name| (*name).to_owned()).collect(),
                )),
                _ => is_yes(answer).then_some(ServerReport::Checked),
            }
        })
        .await
    }

    pub(super) async fn decide<'a>(&self, step: &'a Step) -> Result<Decision<'a>, Failure> {
        let mut keys = Vec::new();
        for (answer, number) in step.answers.iter().zip(1..) {
            ui::print(&format!("  {number}: {}", answer.text))?;
            keys.push(number.to_string());
        }
        if !self.is_present {
            return Ok(Decision::Skip);
        }

        let question = format!(
            "Choose a number, w to wait and look again, s to skip this, or n to stop. [{}/w/s/n]",
            keys.join("/")
        );
        self.ask(&question, |answer| match answer {
            "w" => Some(Decision::LookAgain),
            "s" => Some(Decision::Skip),
            _ => keys
                .iter()
                .position(|key| key == answer)
                .map(|index| Decision::Answer(&step.answers[index])),
        })
        .await
    }
}

fn is_yes(answer: &str) -> bool {
    matches!(answer, "y" | "Y" | "yes")
}
