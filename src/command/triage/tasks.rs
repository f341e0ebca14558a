//! Runs the commands and sends the requests of steps.

use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::Command;

use super::examine::connect;
use super::operator::Operator;
use crate::cli::{NO_TALLY_VARIABLE, Triage as Arguments};
use crate::command::Failure;
use crate::command::restore::replaced_streams::RECOVERY_STEP_VARIABLE;
use crate::exit::Exit;
use crate::ui;
use lifeboat_engine::internal::triage::recovery::Completion;
use lifeboat_engine::internal::triage::{Invocation, MetaRequest};

const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// The exit codes of a command that can succeed once the servers have elected their leaders.
const TRANSIENT: [Exit; 4] = [
    Exit::Unexpected,
    Exit::Inconclusive,
    Exit::NotReady,
    Exit::Refused,
];

/// What has come of running a task once.
enum Attempt {
    Final(Completion),
    /// It can succeed later.
    Transient(String),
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
            // The recovery ends with its own tally.
            command.env(NO_TALLY_VARIABLE, "true");
            command.env(RECOVERY_STEP_VARIABLE, "true");
            if self.operator.wants_json {
                command.stdout(ui::error_output());
            }
            for variable in &invocation.unset {
                command.env_remove(variable);
            }
            if let Some(password) = &self.arguments.connect.system.sys_password {
                command.env("LIFEBOAT_SYS_PASSWORD", password);
            }
            let code = command.status().await?.code();
            // A salvage has written its result even if a check was not possible.
            let is_salvage = invocation
                .arguments
                .first()
                .is_some_and(|word| word == "salvage");
            if is_salvage && code == Some(i32::from(Exit::Inconclusive as u8)) {
                return Ok(Attempt::Final(Completion::Incomplete));
            }
            attempt_of(code)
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
                Ok(()) => Attempt::Final(Completion::Done),
                Err(reason) => Attempt::Transient(reason),
            })
        })
        .await
    }

    async fn repeat(
        &self,
        attempt: impl AsyncFn() -> Result<Attempt, Failure>,
    ) -> Result<Completion, Failure> {
        let began = Instant::now();
        loop {
            match attempt().await? {
                Attempt::Final(completion) => return Ok(completion),
                Attempt::Transient(reason) if began.elapsed() >= self.patience => {
                    return Ok(Completion::Failed(reason));
                }
                Attempt::Transient(reason) => ui::status(&format!("{reason}; trying again")),
            }
            self.operator.pause(RETRY_PAUSE).await?;
        }
    }
}

fn attempt_of(code: Option<i32>) -> Result<Attempt, Failure> {
    let is = |exit: Exit| code == Some(i32::from(exit as u8));
    match code {
        Some(0) => Ok(Attempt::Final(Completion::Done)),
        Some(_) if is(Exit::Incomplete) => Ok(Attempt::Final(Completion::Incomplete)),
        Some(code) if !is(Exit::Interrupted) => {
            let reason = format!("the command has failed with exit code {code}");
            Ok(if TRANSIENT.into_iter().any(is) {
                Attempt::Transient(reason)
            } else {
                Attempt::Final(Completion::Failed(reason))
            })
        }
        Some(_) | None => Err(Failure::new(Exit::Interrupted, "interrupted")),
    }
}
