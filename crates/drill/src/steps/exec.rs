//! Runs a shell command of the user.

use std::time::Duration;

use tokio::time::timeout;

use super::prelude::*;
use crate::environment::{Launch, RunningCommand};
use crate::history::{AccountFact, Clue, CommandRecord};
use lifeboat_spec::internal::access::command_name;
use lifeboat_spec::internal::{CommandSpec, Confinement, HostTools};

/// The start of the commands that earlier releases have generated. It hides the user's Kubernetes cluster.
pub const NO_KUBERNETES: &str = "export KUBECONFIG=/dev/null KUBERNETES_SERVICE_HOST=;";
/// How long a command may take to exit after SIGTERM.
const GRACE: Duration = Duration::from_secs(5);
/// It is longer than the time for which Helm waits.
const ROLLOUT_WITHIN: Duration = Duration::from_mins(10);
/// The lines of the output that the finding of a failed command shows.
const SHOWN_LINES: usize = 3;
/// The lines of the output that the cause of a failed drill shows.
const KEPT_LINES: usize = 5;

/// Run a shell command, such as a script of a runbook
///
/// It runs in the directory of the scenario. `NATS_URL` and the contexts of the `nats` CLI lead to the cluster of the drill.
/// With `confine = false`, a fixed path or host name still reaches the real one. An exit code other than 0 fails the drill.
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
    /// User of `config` or `credentials`, whose login the command gets [default: the drill's own]
    user: Option<String>,
    /// What happens to calls of `docker`, `podman`, `systemctl`, `kubectl`, `helm`, `ssh` and `sudo` [default: refuse]
    #[serde(default)]
    host_tools: HostTools,
}

impl fmt::Display for Exec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "run `{}`", self.command_name())
    }
}

impl Action for Exec {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.add_command(self.spec());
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
        let addresses = context.addresses_of_step().await?;
        let stores = match &self.store {
            Some(nodes) => context.lend_stores(nodes).await?,
            None => Vec::new(),
        };
        let paths = context.store_variables(&stores);
        let label = format!("exec-{}", context.numbers.commands.next());
        let restores = self.restores.as_ref().map(|name| name.as_str());
        let began_us = context.begin_command(restores.is_some()).await;
        let run = async {
            let launch = Launch {
                label: &label,
                command: &self.spec(),
                addresses: &addresses,
                paths: &paths,
                is_script: true,
            };
            let ended = match context.start_command(&launch) {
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

    fn spec(&self) -> CommandSpec {
        CommandSpec {
            text: (*self.command).clone(),
            user: self.user.clone(),
            host_tools: self.host_tools,
        }
    }

    fn command_name(&self) -> String {
        command_name(self.command.trim().trim_start_matches(NO_KUBERNETES))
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
        let (mut lines, mut clues) = command.end_with_clues(GRACE).await;
        if let Some(entrance) = &context.clusters.entrance {
            clues.append(&mut entrance.take_clues());
        }
        lines.retain(|line| !line.is_empty());
        for line in &lines {
            context.note(format!("│ {line}"));
        }

        let failure = match exit {
            Ok(Ok(status)) if status.success() != self.fails => None,
            Ok(Ok(_)) if self.fails => Some(String::from("exited with 0, but has to fail")),
            Ok(Ok(status)) => Some(match status.code() {
                Some(code) => format!("exited with {code}"),
                None => format!("ended with {status}"),
            }),
            Ok(Err(error)) => return Err(not_run(error)),
            Err(_) => Some(format!("did not end within {within:?}")),
        };
        let record = CommandRecord {
            command: self.command_name(),
            backup: self.backup.as_deref().cloned(),
            restores: self.restores.as_deref().cloned(),
            failure,
            last_lines: last_of(&lines, KEPT_LINES).to_vec(),
            log: format!("commands/{label}.log"),
            clues,
        };
        let outcome = self.outcome(&record, &context.setup.confinement);
        context.record(Event::Account {
            fact: AccountFact::Command(Box::new(record)),
        });
        outcome
    }

    fn outcome(&self, record: &CommandRecord, confinement: &Confinement) -> Outcome {
        let output = match last_of(&record.last_lines, SHOWN_LINES) {
            [] if confinement.exceptions().is_some() => String::from(
                ", without output; `confine` can have denied an access, so let the script print its errors",
            ),
            [] => String::from(", without output"),
            lines => format!(": {} (see {})", lines.join(" ⏎ "), record.log),
        };
        match (self.find_hindrance(record), &record.failure) {
            (Some(hindrance), _) => Err(not_run(format!("{hindrance}. It ended{output}"))),
            (None, Some(failure)) => Err(failed(format!("it {failure}{output}"))),
            (None, None) => Ok(()),
        }
    }

    /// Describes how the drill has kept a command from its work. Such a command can still work in production.
    fn find_hindrance(&self, record: &CommandRecord) -> Option<String> {
        let is_idle = record.clues.contains(&Clue::NeverConnected);
        let needs_servers = (self.backup.is_some() || self.restores()) && self.store.is_none();
        if record.failure.is_none() && !(is_idle && needs_servers) {
            return None;
        }
        // A refusal of the servers would stop the command in production too.
        let is_refused = record.clues.iter().any(Clue::is_refusal);
        let is_relevant = |clue: &&Clue| !is_refused || !matches!(clue, Clue::Confined { .. });
        record.clues.iter().filter(is_relevant).find_map(|clue| match (clue, self.host_tools) {
            (Clue::Confined { barrier, setting }, _) => Some(barrier.describe(setting.as_deref())),
            (Clue::OtherServer, _) => Some(String::from(
                "it names servers outside of the drill; let it prefer the drill's address, as in `${NATS_URL:-tls://prod:4222}`",
            )),
            (Clue::HiddenTool { name }, HostTools::Refuse) => Some(format!(
                "it calls `{name}`, which would reach your own servers; set `host_tools = \"skip\"` to leave such calls out, or `\"run\"` if they can do no harm"
            )),
            (Clue::HiddenTool { name }, HostTools::Skip) if is_idle => Some(format!(
                "it never connected, and can depend on the skipped `{name}`; move its NATS commands into a script of their own"
            )),
            _ => None,
        })
    }
}

fn last_of(lines: &[String], count: usize) -> &[String] {
    &lines[lines.len().saturating_sub(count)..]
}
