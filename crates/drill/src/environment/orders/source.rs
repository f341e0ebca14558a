//! The two ways to place a single order.

use std::time::Duration;

use super::driver::DrivenOrders;
use crate::environment::context::DrillContext;
use crate::environment::step_error::Outcome;
use lifeboat_spec::internal::OrderTemplate;

/// A fault can hold the request of a command for a whole `ack_wait`.
const PLACED_WITHIN: Duration = Duration::from_mins(3);

#[derive(Debug)]
pub(crate) enum OrderSource {
    Template(OrderTemplate),
    Command(String),
}

impl DrillContext<'_> {
    /// Returns whether the service has accepted it.
    pub(crate) async fn place_order(&self, source: &OrderSource) -> Outcome<bool> {
        match source {
            OrderSource::Template(template) => {
                self.send_orders(template, 1, Duration::ZERO).await?;
                Ok(true)
            }
            OrderSource::Command(command) => {
                let order = DrivenOrders {
                    command,
                    count: 1,
                    accepts_all: false,
                    within: PLACED_WITHIN,
                };
                Ok(self.drive_orders(order).await? > 0)
            }
        }
    }
}
