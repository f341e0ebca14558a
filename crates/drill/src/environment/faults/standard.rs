//! Begins and ends the standard faults.
//!
//! A test can send all its messages in a few milliseconds, and waits for them. So a fault of the servers starts at a message,
//! which the proxy holds back until the servers are broken. The recovery then runs beside the test.

use std::time::Duration;

use lifeboat_wait::pause_for;
use tokio::sync::oneshot;

use crate::environment::apps::{Aim, Effect};
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::state::OpenFault;
use crate::environment::step_error::{Outcome, not_run};
use crate::history::{AppConsumer, ServiceFact};
use crate::model::ConsumerRules;
use crate::spec::{Fault, MessageKind};

/// The messages before a fault that drops none, so that streams and consumers have something to lose.
const LEAD_MESSAGES: u64 = 9;
const DELAY: Duration = Duration::from_secs(3);
const OUTAGE: Duration = Duration::from_millis(200);
/// A disconnection stands for an outage of this length: consumers with no longer `inactive_threshold` are gone afterwards.
const EXPIRY: Duration = Duration::from_secs(60);
/// The time for the messages before the held one to be stored and delivered.
const LEAD_TIME: Duration = Duration::from_millis(100);
/// Workers lag behind the test, and can wait five seconds for a response.
const HITS_WITHIN: Duration = Duration::from_secs(8);
/// Libraries wait two seconds between their attempts.
const RECONNECTS_WITHIN: Duration = Duration::from_secs(5);

impl DrillContext<'_> {
    pub(crate) fn begin_fault(&self, fault: Fault) {
        let faults = self.apps.faults();
        let lose = |kind| faults.add_standard(Aim::first_of_each(kind), Effect::Drop);
        let after_lead =
            |effect| faults.add_standard(Aim::after(LEAD_MESSAGES, None, None), effect);
        let connections = self.apps.open_connections();
        let mut recovery = None;
        match fault {
            Fault::LostPublish => lose(MessageKind::Publish),
            Fault::LostAcknowledgement => lose(MessageKind::Acknowledgement),
            Fault::LostDelivery => lose(MessageKind::Delivery),
            Fault::LostWorkerAcknowledgement => {
                lose(MessageKind::WorkerAcknowledgement);
                lose(MessageKind::Confirmation);
            }
            Fault::Delay => after_lead(Effect::Delay(DELAY)),
            Fault::Disconnect
            | Fault::KilledLeader
            | Fault::RollingRestart
            | Fault::FullRestart
            | Fault::LostDisk => {
                let (sender, receiver) = oneshot::channel();
                self.service.lock().waiting_fault = Some((fault, sender));
                recovery = Some(receiver);
                after_lead(Effect::Hold);
            }
        }
        self.service.lock().fault = Some(OpenFault {
            fault,
            connections,
            recovery,
        });
    }

    /// Waits until the current fault has hit, and servers and clients have recovered.
    pub(crate) async fn end_fault(&self) -> Outcome {
        let Some(open) = self.service.lock().fault.take() else {
            return Ok(());
        };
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
        Ok(())
    }

    /// Ends the faults of `drop_message` and its like.
    pub(crate) fn end_client_faults(&self) {
        for miss in self.apps.faults().end() {
            self.record_miss("a fault of the clients", &miss);
        }
    }

    fn record_miss(&self, fault: &str, miss: &str) {
        let reason = format!(
            "{fault} met no traffic: {miss}. Send such messages during the fault, or choose a fault that fits your service"
        );
        self.note(reason.clone());
        self.record_service(ServiceFact::FaultMissed { reason });
    }

    /// Injects each fault that ends connections when its message arrives, until the future is dropped.
    pub(crate) async fn serve_faults(&self) -> ! {
        let faults = self.apps.faults();
        loop {
            let stream = faults.wait_for_hold().await;
            let due = self.service.lock().waiting_fault.take();
            if let Some((fault, outcome)) = due {
                pause_for(LEAD_TIME).await;
                let _received = outcome.send(match fault == Fault::Disconnect {
                    true => self.disconnect_and_expire().await,
                    false => self.break_and_recover(fault, stream).await,
                });
            }
            faults.release();
        }
    }

    /// Deletes the consumers that would expire. Waiting for that would take their `ack_wait` too, which is 30 s by default.
    async fn disconnect_and_expire(&self) -> Outcome {
        let connection = self.connection().await?;
        let faults = self.apps.faults();
        let workers = self.workers();
        faults.disconnect(OUTAGE, &|event| self.record(event));
        faults.release();
        for AppConsumer { stream, name } in &faults.targets(|targets| &targets.workers & &workers) {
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
                match connection.consumer(stream, name).delete().await {
                    Err(error) if !error.is_consumer_not_found() => return Err(not_run(error)),
                    Ok(()) | Err(_) => {}
                }
            }
        }
        Ok(())
    }
}
