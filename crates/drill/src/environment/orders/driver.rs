//! Places orders with a command of the user, and reads the IDs that it prints.

use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use lifeboat_wait::pause_for;

use super::commands::{Output, RETRY_DELAY, UserCommand};
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};

const MAX_ID_BYTES: usize = 256;
/// A service can open its own port some time after it has connected to NATS.
const ACCEPTS_WITHIN: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
pub(crate) struct DrivenOrders<'c> {
    pub(crate) command: &'c str,
    pub(crate) count: u64,
    /// Whether a service has to accept each order, once it has accepted any.
    pub(crate) accepts_all: bool,
    pub(crate) within: Duration,
}

impl DrillContext<'_> {
    /// Returns the number of accepted orders. A fault can make the command fail, so only the printed IDs count.
    pub(crate) async fn drive_orders(&self, orders: DrivenOrders<'_>) -> Outcome<u64> {
        if self.has_service_failed() {
            return Ok(0);
        }
        self.begin_orders();
        let started = Instant::now();
        loop {
            let is_ready = !self.service.lock().orders.placed.is_empty();
            let output = self.run_driver(orders, "drive").await?;
            let accepted = output.lines().count() as u64;
            let is_enough = accepted >= if orders.accepts_all { orders.count } else { 1 };
            let is_late = accepted == 0 && started.elapsed() >= ACCEPTS_WITHIN;
            let failure = output
                .failure
                .map_or_else(String::new, |failure| format!(", and {failure}"));
            if is_enough || self.has_service_failed() {
                return Ok(accepted);
            } else if is_ready && orders.accepts_all {
                return Err(not_run(format!(
                    "the service has refused {} of {} orders without a fault: the command printed no ID for them{failure}",
                    orders.count - accepted,
                    orders.count
                )));
            } else if is_late && is_ready {
                return Ok(0);
            } else if is_late {
                return Err(not_run(format!(
                    "it printed no ID{failure}; let it print the ID of each accepted order on a line"
                )));
            }
            pause_for(RETRY_DELAY).await;
        }
    }

    /// One request can block during an outage, so each order has its own run of the command.
    pub(crate) async fn drive_orders_apart(
        &self,
        orders: DrivenOrders<'_>,
        interval: Duration,
    ) -> Outcome {
        if self.has_service_failed() {
            return Ok(());
        }
        self.begin_orders();
        let runs = (0..u32::try_from(orders.count).unwrap_or(u32::MAX)).map(async |index| {
            pause_for(interval.saturating_mul(index)).await;
            let order = DrivenOrders { count: 1, ..orders };
            self.run_driver(order, &format!("drive-{index}")).await
        });
        try_join_all(runs).await.map(drop)
    }

    async fn run_driver(&self, orders: DrivenOrders<'_>, output_name: &str) -> Outcome<Output> {
        let prefix = format!("d{:012x}", fastrand::Rng::new().u64(..1 << 48));
        self.apps.change_calls(|calls| {
            calls.begin_order(&prefix);
            calls.is_driven = true;
        });
        let command = UserCommand {
            label: "drive",
            output_name,
            text: orders.command,
            variables: vec![
                ("LIFEBOAT_ORDERS", orders.count.to_string()),
                ("LIFEBOAT_PREFIX", prefix),
            ],
            within: orders.within,
        };
        let output = self.run_for_output(command).await?;
        self.check_ids(&output)?;
        self.apps.change_calls(|calls| {
            calls.is_driven = false;
            output.lines().for_each(|id| calls.add_id(id));
        });
        self.record_orders(output.lines().map(str::to_owned).collect());
        Ok(output)
    }

    fn check_ids(&self, output: &Output) -> Outcome {
        let mut known = self.service.lock().orders.placed.clone();
        for id in output.lines() {
            if id.len() > MAX_ID_BYTES || id.contains(char::is_whitespace) {
                return Err(not_run(
                    "it printed a line that is not an ID; let it print only the ID of each accepted order, and all else to standard error",
                ));
            }
            if !known.insert(id.to_owned()) {
                return Err(not_run(format!(
                    "it printed the ID {id} twice; each order needs a new one, which can begin with $LIFEBOAT_PREFIX"
                )));
            }
        }
        Ok(())
    }
}
