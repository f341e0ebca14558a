//! Publishes orders for a service.

use lifeboat_model::internal::count;

use super::prelude::*;
use lifeboat_spec::internal::{OrderTemplate, Time};

const MAX_ORDERS: u64 = 100_000;

/// Publish orders with new IDs for your service
///
/// The drill repeats a failed publish with the same `Nats-Msg-Id`. Each order counts as accepted.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Send {
    /// Subject of a stream
    #[schemars(title = "text")]
    subject: At<String>,
    /// Payload, with `{id}`, `{uuid}` or `{number}` in place of the ID
    #[schemars(title = "text")]
    payload: At<String>,
    /// Number of orders
    #[schemars(range(min = 1, max = MAX_ORDERS))]
    orders: At<u64>,
    /// Pause after each order [default: none]
    every: Option<Time>,
}

impl fmt::Display for Send {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "send {} to {}",
            count(*self.orders, "order"),
            self.subject
        )
    }
}

impl Action for Send {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.orders.in_range(1..=MAX_ORDERS, "orders")?;
        OrderTemplate::new(&self.subject, &self.payload)
            .map_err(|error| self.subject.error(error.to_string()))?;
        scope.need_delivery()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let template = OrderTemplate::new(&self.subject, &self.payload).map_err(not_run)?;
        let pause = self.every.as_deref().copied().unwrap_or_default();
        context.send_orders(&template, *self.orders, pause).await
    }
}
