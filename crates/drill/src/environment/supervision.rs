//! Watches the command of one instance of an application.

use std::time::Duration;

use tokio::sync::oneshot;

use super::apps::Ending;
use super::commands::RunningCommand;

/// The time between SIGTERM and SIGKILL.
pub(super) const GRACE: Duration = Duration::from_secs(10);
/// The number of lines of the output that explain an exit.
const LAST_LINES: usize = 3;

/// Ends the command on request. If it exits before that, returns the reason.
pub(super) async fn supervise(
    mut command: RunningCommand,
    request: oneshot::Receiver<Ending>,
) -> Option<String> {
    let exit = tokio::select! {
        biased;
        exit = command.wait() => exit,
        ending = request => {
            match ending {
                Ok(Ending::Kill) => command.kill().await,
                Ok(Ending::Terminate) | Err(_) => drop(command.end(GRACE).await),
            }
            return None;
        }
    };
    let status = exit.map_or_else(|error| error.to_string(), |status| status.to_string());
    let lines = command.end(GRACE).await;
    Some(match &lines[lines.len().saturating_sub(LAST_LINES)..] {
        [] => format!("ended with {status}"),
        last => format!("ended with {status}; last output: {}", last.join(" | ")),
    })
}
