//! Runs the commands and sends the requests of the steps for servers.

use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::Command;

use super::examine::connect;
use super::operator::Operator;
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::exit::Exit;
use crate::ui;
use lifeboat_triage::internal::recovery::Completion;
use lifeboat_triage::internal::{Invocation, MetaRequest};

const RETRY_PAUSE: Duration = Duration::from_secs(3);

pub(super) struct Runner<'a> {
    pub(super) arguments: &'a Arguments,
    pub(super) operator: &'a Operator,
}

impl Runner<'_> {
    /// Runs a command as another process, exactly as the plan prints it. An interruption waits for its cleanup.
    pub(super) async fn run(&self, invocation: &Invocation) -> Result<Completion, Failure> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(&invocation.arguments).stdin(Stdio::null());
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
        let is = |exit: Exit| code == Some(i32::from(exit as u8));
        // A salvage has written its result even if a check was not possible.
        let is_salvage = invocation
            .arguments
            .first()
            .is_some_and(|word| word == "salvage");
        if is(Exit::Done) || is(Exit::Incomplete) || (is_salvage && is(Exit::Inconclusive)) {
            return Ok(Completion::Done);
        }
        match code.filter(|_| !is(Exit::Interrupted)) {
            Some(code) => Ok(Completion::Failed(format!(
                "the command has failed with exit code {code}"
            ))),
            None => Err(Failure::new(Exit::Interrupted, "interrupted")),
        }
    }

    /// Repeats a request while the servers elect their leader, for at most `patience`.
    pub(super) async fn send(
        &self,
        request: &MetaRequest,
        patience: Duration,
    ) -> Result<Completion, Failure> {
        let began = Instant::now();
        loop {
            let sending = async {
                Ok(match connect(self.arguments).await {
                    Ok((system, _)) => request.send(&system).await,
                    Err(failure) => Err(failure.to_string()),
                })
            };
            match self.operator.unless_stopped(sending).await? {
                Ok(()) => return Ok(Completion::Done),
                Err(reason) if began.elapsed() >= patience => {
                    return Ok(Completion::Failed(reason));
                }
                Err(reason) => ui::status(&format!("{reason}; trying again")),
            }
            self.operator.pause(RETRY_PAUSE).await?;
        }
    }
}
