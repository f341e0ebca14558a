//! Places orders through the interface of a service.

use lifeboat_model::internal::count;

use super::prelude::*;
use crate::environment::DrivenOrders;
use lifeboat_spec::internal::{Time, check_command};

const MAX_ORDERS: u64 = 100_000;

/// Run a command that places orders through your service, and prints the ID of each accepted one
///
/// Each order needs a new ID, which can begin with `$LIFEBOAT_PREFIX`. The command may fail, and `confine` does not apply to it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Drive {
    /// Command for `sh -c`
    #[schemars(title = "command")]
    command: At<String>,
    /// Number of orders, which the command gets in `$LIFEBOAT_ORDERS`
    #[schemars(range(min = 1, max = MAX_ORDERS))]
    orders: At<u64>,
    /// Run the command once for each order, at this interval, without waiting for the earlier ones [default: once for all]
    every: Option<Time>,
    /// Whether the drill is inconclusive if the service refuses an order although it is ready
    #[serde(default)]
    accepts_all: bool,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for Drive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "place {} with a command", count(*self.orders, "order"))
    }
}

impl Action for Drive {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.orders.in_range(1..=MAX_ORDERS, "orders")?;
        check_command(&self.command, "./place-orders.sh")?;
        scope.need_delivery()
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let orders = DrivenOrders {
            command: &self.command,
            count: *self.orders,
            accepts_all: self.accepts_all,
            within: *self.within,
        };
        match self.every {
            Some(interval) => context.drive_orders_apart(orders, *interval).await,
            None => context.drive_orders(orders).await.map(drop),
        }
    }
}
