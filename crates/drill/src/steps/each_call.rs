//! Lets a fault hit each call of an order.

use super::prelude::*;
use crate::environment::OrderSource;
use lifeboat_spec::internal::{Fault, OrderTemplate, check_command};

/// Place one order at a time, and let a fault hit its next call to a dependency, until an order meets no fault
///
/// Place the orders with `subject` and `payload`, as `send` does, or with `command`, as `drive` does. `slow-job` begins no
/// further call after 20 seconds.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EachCall {
    /// `failed-call`, `failed-work`, `lost-response`, `crash-before-call`, `crash-after-call` or `slow-job`
    fault: Fault,
    /// Subject of a stream
    #[schemars(title = "text")]
    subject: Option<At<String>>,
    /// Payload, with `{id}`, `{uuid}` or `{number}` in place of the ID
    #[schemars(title = "text")]
    payload: Option<String>,
    /// Command for `sh -c` that places an order, and prints its ID
    #[schemars(title = "command")]
    command: Option<At<String>>,
    /// Application whose calls the fault hits [default: the first one]
    app: Option<At<String>>,
}

impl EachCall {
    fn orders(&self) -> std::result::Result<OrderSource, String> {
        match (&self.subject, &self.payload, &self.command) {
            (Some(subject), Some(payload), None) => OrderTemplate::new(subject, payload)
                .map(OrderSource::Template)
                .map_err(|error| error.to_string()),
            (None, None, Some(command)) => Ok(OrderSource::Command((**command).clone())),
            _ => Err(String::from(
                "set either `subject` and `payload`, or `command`",
            )),
        }
    }
}

impl fmt::Display for EachCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "let the fault {} hit each call of an order", self.fault)
    }
}

impl Action for EachCall {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        if self.fault.effect_on_call().is_none() {
            return Err(scope.step_error(format!(
                "the fault {} hits no single call; use `begin_fault`",
                self.fault
            )));
        }
        if let Some(command) = &self.command {
            check_command(command, "./place-orders.sh")?;
        }
        self.orders().map_err(|text| scope.step_error(text))?;
        scope.service(self.fault, self.app.as_ref())?;
        scope.expect_open_fault(false)?;
        scope.need_delivery()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let effect = self
            .fault
            .effect_on_call()
            .ok_or_else(|| not_run("the fault hits no call"))?;
        let orders = self.orders().map_err(not_run)?;
        let app = self.app.as_ref().map(|app| app.as_str());
        context
            .hit_each_call(self.fault, effect, app, &orders)
            .await
    }
}
