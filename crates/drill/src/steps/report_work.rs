//! Reads the work that a service has done.

use super::prelude::*;
use lifeboat_spec::internal::check_command;

/// Run a command that prints a line with the ID for each piece of work that your service has done
///
/// Only the IDs of `send` and `drive` count, so the list can have older work. `confine` does not apply to the command.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportWork {
    /// Command for `sh -c`, such as a query
    #[schemars(title = "command")]
    command: At<String>,
    /// Consumer of this work, if the service has several [default: all]
    consumer: Option<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for ReportWork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("list the work with a command")
    }
}

impl Action for ReportWork {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        check_command(&self.command, "cat bills.txt")?;
        scope.need_orders()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        context
            .report_work(&self.command, self.consumer.as_deref(), *self.within)
            .await
    }
}
