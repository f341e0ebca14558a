//! Runs a shell command of the user.

use std::time::Duration;

use tokio::time::timeout;

use super::prelude::*;
use crate::environment::RunningCommand;

/// The start of a command that hides the user's cluster. Without a kubeconfig, the tools use the cluster of their pod.
#[doc(hidden)]
pub const NO_KUBERNETES: &str = "export KUBECONFIG=/dev/null KUBERNETES_SERVICE_HOST=;";
/// How long a command may take to exit after SIGTERM.
const GRACE: Duration = Duration::from_secs(5);
/// It is longer than the time for which Helm waits.
const ROLLOUT_WITHIN: Duration = Duration::from_mins(10);
/// The lines of the output that the finding of a failed command shows.
const SHOWN_LINES: usize = 3;

/// Run a shell command, such as a script of a runbook
///
/// It runs in the directory of the scenario, and is not sandboxed. `NATS_URL` and the contexts of the `nats` CLI lead to
/// the cluster of the drill, but a fixed host name still reaches that host. An exit code other than 0 fails the drill.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Exec {
    /// Command for `sh -c`
    #[schemars(title = "command")]
    command: At<String>,
    /// Name of the backup that it makes; what was acknowledged before it began has to be in it
    backup: Option<At<String>>,
    /// Backup that it restores
    restores: Option<At<String>>,
    /// Stopped or paused nodes whose stores it reads or replaces, in `$LIFEBOAT_STORE_DIR`
    store: Option<At<Nodes>>,
    /// Time limit [default: 60s, or 10m on Kubernetes]
    within: Option<Within>,
    /// The command has to exit with an error
    #[serde(default)]
    fails: bool,
}

impl fmt::Display for Exec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let command = self.command.trim().trim_start_matches(NO_KUBERNETES);
        let lines: Vec<_> = command.trim().lines().map(str::trim).collect();
        write!(f, "run `{}`", lines.join(" ⏎ "))
    }
}

impl Action for Exec {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.effects.commands.push((*self.command).clone());
        if self.command.trim().is_empty() || self.command.contains('\0') {
            return Err(self.command.error("expected a shell command"));
        }
        if let (Some(name), true) = (self.backup.as_ref().or(self.restores.as_ref()), self.fails) {
            let message = "a command that has to fail makes and restores no backup: remove `fails`";
            return Err(name.error(message));
        }
        scope.refuse_on_kubernetes(
            self.store.is_some(),
            "store",
            "use `kubectl` in the command",
        )?;
        self.store.iter().try_for_each(|nodes| scope.nodes(nodes))?;
        if let Some(name) = &self.backup {
            scope.add_command_backup(name)?;
        }
        let mut restored = self.restores.iter();
        restored.try_for_each(|name| scope.restore_by_command(name))
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let mut nodes = context.cluster().reachable();
        nodes.retain(|node| matches!(node.is_removed(), Ok(false)));
        let mut urls: Vec<_> = nodes.iter().flat_map(Node::client_url).collect();
        if urls.is_empty() {
            urls = context.cluster().client_urls();
        }
        let stores = match &self.store {
            Some(nodes) => context.lend_stores(nodes).await?,
            None => Vec::new(),
        };
        let paths = context.store_variables(&stores);
        let label = format!("exec-{}", context.numbers.commands.next());
        let restores = self.restores.as_ref().map(|name| name.as_str());
        let began_us = context.begin_command(restores.is_some()).await;
        let run = async {
            let ended = match context.start_command(&label, &self.command, &urls, &paths) {
                Ok(command) => self.finish(context, &label, command).await,
                Err(error) => Err(error),
            };
            // A command that fails has still changed the disk.
            let ended = ended.and(context.return_stores(stores).await);
            if let (Some(name), Ok(())) = (&self.backup, &ended) {
                context.record_command_backup(name, began_us);
            }
            let has_stores = self.store.is_some();
            context.end_command(restores, began_us, has_stores).await;
            ended
        };
        tokio::select! {
            // It subscribes before the command starts.
            biased;
            never = context.observe_removals() => never,
            never = context.observe_stops() => never,
            ended = run => ended,
        }
    }
}

impl Exec {
    pub(super) fn restores(&self) -> bool {
        self.restores.is_some()
    }

    /// Waits for the command, and records its output.
    async fn finish(
        &self,
        context: &DrillContext<'_>,
        label: &str,
        mut command: RunningCommand,
    ) -> Outcome {
        let default = match context.setup.is_on_kubernetes() {
            true => ROLLOUT_WITHIN,
            false => *Within::default(),
        };
        let within = self.within.map_or(default, |within| *within);
        let exit = timeout(within, command.wait()).await;
        let mut lines = command.end(GRACE).await;
        lines.retain(|line| !line.is_empty());
        for line in &lines {
            context.note(format!("│ {line}"));
        }
        let problem = match exit {
            Ok(Ok(status)) if status.success() != self.fails => return Ok(()),
            Ok(Ok(_)) if self.fails => String::from("it exited with 0, but has to fail"),
            Ok(Ok(status)) => match status.code() {
                Some(code) => format!("it exited with {code}"),
                None => format!("it ended with {status}"),
            },
            Ok(Err(error)) => return Err(not_run(error)),
            Err(_) => format!("it did not end within {within:?}"),
        };
        let last = lines[lines.len().saturating_sub(SHOWN_LINES)..].join(" ⏎ ");
        Err(failed(match last.is_empty() {
            true => format!("{problem}, without output"),
            false => format!("{problem}: {last} (see commands/{label}.log)"),
        }))
    }
}
