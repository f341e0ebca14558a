//! Publishes orders as a correct client does: with an ID, and until a stream has acknowledged each.

use std::sync::Arc;
use std::time::Duration;

use lifeboat_client::internal::{Connection, OutgoingMessage};
use lifeboat_wait::{Probe, pause_for, until};

use crate::checker::Activity;
use crate::environment::apps::App;
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::step_error::{Outcome, not_run};
use crate::environment::workload::connect;
use crate::history::{SENDER, ServiceFact};
use lifeboat_spec::internal::{AppSpec, OrderTemplate};

/// A service connects first, and creates its streams and consumers afterwards.
const STREAM_WITHIN: Duration = Duration::from_secs(15);
const CONSUMER_WITHIN: Duration = Duration::from_secs(5);
const RESPONSE_WITHIN: Duration = Duration::from_secs(2);
/// It outlasts the restart of a cluster.
const STORED_WITHIN: Duration = Duration::from_secs(100);

impl DrillContext<'_> {
    pub(crate) async fn send_orders(
        &self,
        template: &OrderTemplate,
        orders: u64,
        pause: Duration,
    ) -> Outcome {
        if self.has_service_failed() {
            return Ok(());
        }
        let is_first = self.begin_orders();
        for index in 0..orders {
            let order = template.order(self.numbers.orders.next());
            if index == 0 {
                self.wait_for_stream(&order.subject).await?;
            }
            if index == 0 && is_first {
                let has_consumer = || {
                    self.apps
                        .all()
                        .iter()
                        .any(|app| app.activity(Activity::knows_consumers))
                };
                wait_at_most(CONSUMER_WITHIN, has_consumer).await;
            }
            let message = OutgoingMessage {
                subject: order.subject,
                headers: vec![(String::from("Nats-Msg-Id"), order.id.clone())],
                payload: order.payload.into(),
            };
            self.apps.change_calls(|calls| calls.begin_order(&order.id));
            self.publish_own(&message).await?;
            self.record_orders(vec![order.id]);
            pause_for(pause).await;
        }
        Ok(())
    }

    pub(crate) async fn publish_own(&self, message: &OutgoingMessage) -> Outcome {
        publish_until_stored(&self.sender().await?, message).await
    }

    /// Returns whether no step has placed orders before.
    pub(super) fn begin_orders(&self) -> bool {
        let is_first = !std::mem::replace(&mut self.service.lock().orders.have_begun, true);
        if is_first {
            self.record_service(ServiceFact::OrdersPlaced);
        }
        is_first
    }

    /// Returns an application of the drill itself, whose traffic is recorded.
    pub(super) async fn own_client(&self, name: &str) -> Outcome<Arc<App>> {
        match self.apps.get(name) {
            Ok(app) => Ok(app),
            Err(_) => self
                .bind_app(&AppSpec::of_client(name))
                .await
                .map_err(not_run),
        }
    }

    async fn sender(&self) -> Outcome<Connection> {
        if let Some(connection) = self.service.lock().orders.sender.clone() {
            return Ok(connection);
        }
        let urls = self.own_client(SENDER).await?.urls();
        let connection = connect(self.cluster(), urls).await.map_err(not_run)?;
        Ok(self.service.lock().orders.sender.insert(connection).clone())
    }

    async fn wait_for_stream(&self, subject: &str) -> Outcome {
        let has_stream = || {
            self.apps
                .faults()
                .targets(|targets| targets.stream_of(subject).is_some())
        };
        wait_at_most(STREAM_WITHIN, || has_stream() || self.has_service_failed()).await;
        if has_stream() {
            return Ok(());
        }
        Err(not_run(format!(
            "no stream listens on {subject}; correct the subject, or name the definitions of your streams"
        )))
    }
}

async fn publish_until_stored(connection: &Connection, message: &OutgoingMessage) -> Outcome {
    let stored = until(STORED_WITHIN, || async {
        match connection.publish(message, RESPONSE_WITHIN).await {
            Ok(_) => Probe::Ready(()),
            Err(error) => Probe::Pending(error.to_string()),
        }
    });
    stored.await.map_err(|timed_out| {
        not_run(format!(
            "no stream has stored an order on {}: {timed_out}",
            message.subject
        ))
    })
}
