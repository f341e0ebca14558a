//! Begins and ends the standard faults.
//!
//! A test can send all its messages in a few milliseconds, and waits for them. So a fault of the servers starts at a message,
//! which the proxy holds back until the servers are broken. The recovery then runs beside the test.

use std::time::Duration;

use lifeboat_client::internal::Connection;
use lifeboat_wait::pause_for;
use tokio::sync::oneshot;

use crate::checker::Activity;
use crate::environment::apps::{Aim, Effect};
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::state::{FaultSettings, OpenFault};
use crate::environment::step_error::{Outcome, not_run};
use crate::history::{AppConsumer, FaultKind, ServiceFact};
use crate::model::ConsumerRules;
use lifeboat_spec::internal::{Fault, MessageKind};

/// The messages before a fault that drops none, so that streams and consumers have something to lose.
const LEAD_MESSAGES: u64 = 9;
const DELAY: Duration = Duration::from_secs(3);
const OUTAGE: Duration = Duration::from_millis(200);
/// The clients for Go and Python give up after two minutes.
const LONG_OUTAGE: Duration = Duration::from_mins(3);
/// A disconnection stands for an outage of this length: consumers with no longer `inactive_threshold` are gone afterwards.
const EXPIRY: Duration = Duration::from_secs(60);
/// The time for the messages before the held one to be stored and delivered.
const LEAD_TIME: Duration = Duration::from_millis(100);
/// Workers lag behind the test, and can wait five seconds for a response.
const HITS_WITHIN: Duration = Duration::from_secs(8);
/// Libraries wait two seconds between their attempts.
const RECONNECTS_WITHIN: Duration = Duration::from_secs(5);

impl DrillContext<'_> {
    pub(crate) async fn begin_fault(&self, settings: FaultSettings) -> Outcome {
        if self.has_service_failed() {
            return Ok(());
        }
        let fault = settings.fault;
        self.record_service(ServiceFact::FaultBegan(kind_of(fault)));
        let mut open = OpenFault {
            fault,
            connections: self.apps.open_connections(),
            recovery: None,
            of_service: None,
        };
        if fault.acts_on_service() {
            open.of_service = Some(self.begin_service_fault(&settings).await?);
        } else if self.set_traps(fault) == Effect::Hold {
            let (sender, receiver) = oneshot::channel();
            self.service.lock().waiting_fault = Some((settings, sender));
            open.recovery = Some(receiver);
        }
        self.service.lock().fault = Some(open);
        Ok(())
    }

    /// Returns what happens to the messages that a fault hits.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other faults begin at a held message"
    )]
    fn set_traps(&self, fault: Fault) -> Effect {
        let faults = self.apps.faults();
        let lose = |kinds: &[MessageKind]| {
            for kind in kinds {
                faults.add_standard(Aim::first_of_each(*kind), Effect::Drop);
            }
            Effect::Drop
        };
        let after_lead = |effect| {
            faults.add_standard(Aim::after(LEAD_MESSAGES, None, None), effect);
            effect
        };
        match fault {
            Fault::LostPublish => lose(&[MessageKind::Publish]),
            Fault::LostAcknowledgement => lose(&[MessageKind::Acknowledgement]),
            Fault::LostDelivery => lose(&[MessageKind::Delivery]),
            Fault::LostWorkerAcknowledgement => lose(&[
                MessageKind::WorkerAcknowledgement,
                MessageKind::Confirmation,
            ]),
            Fault::RejectedPublish => {
                faults.add_standard(Aim::first_of_each(MessageKind::Publish), Effect::Reject);
                Effect::Reject
            }
            Fault::Delay => after_lead(Effect::Delay(DELAY)),
            _ => after_lead(Effect::Hold),
        }
    }

    /// Waits until the current fault has hit, and servers and clients have recovered.
    pub(crate) async fn end_fault(&self) -> Outcome {
        let Some(mut open) = self.service.lock().fault.take() else {
            return Ok(());
        };
        if let Some(fault) = open.of_service.take() {
            return self.end_service_fault(fault).await;
        }
        let faults = self.apps.faults();
        wait_at_most(HITS_WITHIN, || faults.has_standard_hit()).await;
        if let Some(miss) = faults.end_standard() {
            self.service.lock().waiting_fault = None;
            self.record_miss(&format!("the fault {}", open.fault), &miss);
            return Ok(());
        }
        if let Some(recovery) = open.recovery {
            recovery.await.map_err(not_run)??;
            faults.admission().await;
            // The checker reports what a client has left undone.
            wait_at_most(RECONNECTS_WITHIN, || {
                self.apps.open_connections() >= open.connections
            })
            .await;
        }
        // A delayed message still arrives. The workers of a test can wait for anything, so they get their time.
        if open.fault != Fault::Delay && self.has_orders() {
            self.apps.all().iter().for_each(|app| app.set_back());
        }
        Ok(())
    }

    /// Ends the faults of `drop_message` and its like.
    pub(crate) fn end_client_faults(&self) {
        for miss in self.apps.faults().end() {
            self.record_miss("a fault of the clients", &miss);
        }
    }

    pub(super) fn record_miss(&self, fault: &str, miss: &str) {
        let reason = format!(
            "{fault} met no traffic: {miss}. Send such messages during the fault, or choose a fault that fits your service"
        );
        self.note(reason.clone());
        self.record_service(ServiceFact::FaultMissed { reason });
    }

    /// Carries out the faults beside the steps, and restarts applications, until the future is dropped.
    pub(crate) async fn serve_faults(&self) -> ! {
        tokio::select! {
            never = self.serve_held_faults() => never,
            never = self.serve_service_faults() => never,
            never = self.restart_apps() => never,
        }
    }

    /// Injects each fault that ends connections when its message arrives.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other held faults break servers"
    )]
    async fn serve_held_faults(&self) -> ! {
        let faults = self.apps.faults();
        loop {
            let stream = faults.wait_for_hold().await;
            let due = self.service.lock().waiting_fault.take();
            if let Some((settings, outcome)) = due {
                pause_for(LEAD_TIME).await;
                let _received = outcome.send(match settings.fault {
                    Fault::Disconnect => self.disconnect_and_expire().await,
                    Fault::Outage => {
                        self.refuse_connections(settings.length.unwrap_or(LONG_OUTAGE))
                            .await
                    }
                    Fault::DeletedConsumer => self.delete_consumers_of_workers().await,
                    fault => self.break_and_recover(fault, stream).await,
                });
            }
            faults.release();
        }
    }

    async fn refuse_connections(&self, length: Duration) -> Outcome {
        let faults = self.apps.faults();
        faults.set_refusing(true);
        faults.disconnect(Duration::ZERO, &|event| self.record(event));
        faults.release();
        self.note(format!("the servers refuse connections for {length:?}"));
        pause_for(length).await;
        faults.set_refusing(false);
        Ok(())
    }

    async fn delete_consumers_of_workers(&self) -> Outcome {
        let connection = self.connection().await?;
        let apps = self.apps.all();
        let consumers = Vec::from_iter(
            apps.iter()
                .flat_map(|app| app.activity(Activity::durable_consumers)),
        );
        if consumers.is_empty() {
            self.record_miss(
                "the fault deleted-consumer",
                "no client uses a durable consumer",
            );
        }
        for consumer in &consumers {
            self.note(format!(
                "deleting consumer {} of {}",
                consumer.name, consumer.stream
            ));
            delete_consumer(&connection, consumer).await?;
        }
        Ok(())
    }

    /// Deletes the consumers that would expire. Waiting for that would take their `ack_wait` too, which is 30 s by default.
    async fn disconnect_and_expire(&self) -> Outcome {
        let connection = self.connection().await?;
        let faults = self.apps.faults();
        let workers = self.workers();
        faults.disconnect(OUTAGE, &|event| self.record(event));
        faults.release();
        for consumer in &faults.targets(|targets| &targets.workers & &workers) {
            let AppConsumer { stream, name } = consumer;
            let config = connection
                .consumer_config(stream, name)
                .await
                .map_err(not_run)?;
            let threshold =
                config.and_then(|config| ConsumerRules(&config).limit("inactive_threshold"));
            if let Some(threshold) = threshold
                .map(Duration::from_nanos)
                .filter(|time| *time <= EXPIRY)
            {
                self.note(format!("deleting consumer {name} of {stream}, as the servers do after {threshold:?} without a client"));
                delete_consumer(&connection, consumer).await?;
            }
        }
        Ok(())
    }
}

async fn delete_consumer(connection: &Connection, consumer: &AppConsumer) -> Outcome {
    match connection
        .consumer(&consumer.stream, &consumer.name)
        .delete()
        .await
    {
        Err(error) if !error.is_consumer_not_found() => Err(not_run(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "checkers treat the other faults alike"
)]
fn kind_of(fault: Fault) -> FaultKind {
    match fault {
        Fault::Backlog => FaultKind::Backlog,
        Fault::DeletedConsumer => FaultKind::DeletedConsumer,
        Fault::PoisonMessage => FaultKind::PoisonMessage,
        Fault::MalformedMessage => FaultKind::MalformedMessage,
        _ => FaultKind::Other,
    }
}
