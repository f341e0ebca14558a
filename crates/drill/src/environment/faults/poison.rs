//! The faults with a message that can never be done: its work always fails, or it is malformed.

use std::time::Duration;

use lifeboat_client::internal::OutgoingMessage;

use crate::environment::apps::{App, Hit};
use crate::environment::consumption::CONSUMED_WITHIN;
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::redeliveries::{PoisonedMessages, respond};
use crate::environment::step_error::{Outcome, not_run};
use crate::history::{AppAck, AppDelivery, AppEvent, ServiceFact};
use crate::traffic::jetstream::AckSubject;

const DELIVERED_WITHIN: Duration = Duration::from_secs(60);

impl DrillContext<'_> {
    /// It has the subject of a real message.
    pub(super) async fn send_malformed_message(&self, app: &App, hit: Hit) -> Outcome {
        let delivery = hit
            .delivery
            .ok_or_else(|| not_run("no message was delivered"))?;
        let id = format!("malformed-{}", self.numbers.orders.next());
        self.publish_own(&OutgoingMessage {
            subject: delivery.subject,
            headers: vec![(String::from("Nats-Msg-Id"), id)],
            payload: hit.malformed_payload.into(),
        })
        .await?;
        let is_delivered = || !app.faults().poisoned().is_empty();
        if !wait_at_most(DELIVERED_WITHIN, || is_delivered() || !app.is_running()).await {
            self.record_miss(
                "the fault malformed-message",
                "the service did not receive that message",
            );
        }
        Ok(())
    }

    /// Waits for the other messages and for the attempts of the poisoned one. It then terminates that one, as an operator would.
    pub(super) async fn give_up_poisoned_messages(&self, app: &App) -> Outcome {
        let consumed = self.wait_consumed(None, CONSUMED_WITHIN).await;
        let victims = app.faults().poisoned();
        for victim in &victims {
            self.record_service(ServiceFact::Poisoned {
                consumer: victim.consumer.clone(),
                sequence: victim.sequence,
            });
        }
        consumed?;
        if self.has_service_failed() || self.service.lock().has_stalled {
            return Ok(());
        }
        let connection = self.connection().await?;
        for consumer in self.workers() {
            let handle = connection.consumer(&consumer.stream, &consumer.name);
            let info = handle.info().await.map_err(not_run)?;
            for AppDelivery { sequence, .. } in PoisonedMessages::of(app, &consumer, &info).pending
            {
                let ack = AppAck {
                    consumer: consumer.clone(),
                    sequence,
                    is_final: true,
                    is_progress: false,
                    attempt: None,
                    delay_ms: None,
                };
                app.record(AppEvent::Acked(ack.clone()));
                app.record(AppEvent::Terminated(ack));
                let subject = AckSubject::of_pending(&consumer, sequence, info.delivered.consumer);
                respond(&connection, subject, "+TERM").await;
            }
        }
        app.faults().end();
        Ok(())
    }
}
