//! Runs the commands and sends the requests of steps.

use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::Command;

use super::examine::connect;
use super::operator::Operator;
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::exit::Exit;
use crate::ui;
use lifeboat_engine::triage::{Invocation, MetaRequest};

const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// The exit codes of a command that can succeed once the servers have elected their leaders.
const TRANSIENT: [Exit; 4] = [
    Exit::Unexpected,
    Exit::Inconclusive,
    Exit::NotReady,
    Exit::Refused,
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Completion {
    Done,
    /// It has printed what it lacks.
    Incomplete,
    Failed {
        reason: String,
        is_transient: bool,
    },
}

pub(super) struct Runner<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) operator: &'a Operator,
    /// For how long to repeat a task that fails.
    pub(super) patience: Duration,
}

impl Runner<'_> {
    /// Runs a command as another process, exactly as the plan prints it. An interruption waits for its cleanup.
    pub(super) async fn run(&self, invocation: &Invocation) -> Result<Completion, Failure> {
        self.repeat(async || {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(&invocation.arguments).stdin(Stdio::null());
            for variable in &invocation.unset {
                command.env_remove(variable);
            }
            if let Some(password) = &self.arguments.connect.system.sys_password {
                command.env("LIFEBOAT_SYS_PASSWORD", password);
            }
            completion_of(command.status().await?.code())
        })
        .await
    }

    pub(super) async fn send(&self, request: &MetaRequest) -> Result<Completion, Failure> {
        self.repeat(async || {
            let sending = async {
                Ok(match connect(self.arguments).await {
                    Ok((system, _)) => request.send(&system).await,
                    Err(failure) => Err(failure.to_string()),
                })
            };
            Ok(match self.operator.unless_stopped(sending).await? {
                Ok(()) => Completion::Done,
                Err(reason) => Completion::Failed {
                    reason,
                    is_transient: true,
                },
            })
        })
        .await
    }

    async fn repeat(
        &self,
        attempt: impl AsyncFn() -> Result<Completion, Failure>,
    ) -> Result<Completion, Failure> {
        let began = Instant::now();
        loop {
            let completion = attempt().await?;
            let Completion::Failed {
                reason,
                is_transient: true,
            } = &completion
            else {
                return Ok(completion);
            };
            if began.elapsed() >= self.patience {
                return Ok(completion);
            }
            ui::status(&format!("{reason}; trying again"));
            self.operator.pause(RETRY_PAUSE).await?;
        }
    }
}

fn completion_of(code: Option<i32>) -> Result<Completion, Failure> {
    let is = |exit: Exit| code == Some(i32::from(exit as u8));
    match code {
        Some(0) => Ok(Completion::Done),
        Some(_) if is(Exit::Incomplete) => Ok(Completion::Incomplete),
        Some(code) if !is(Exit::Interrupted) => Ok(Completion::Failed {
            reason: format!("the command has failed with exit code {code}"),
            is_transient: TRANSIENT.into_iter().any(is),
        }),
        Some(_) | None => Err(Failure::new(Exit::Interrupted, "interrupted")),
    }
}
