//! The faults of a service itself: crashes, a deployment, and slow or failing work.
//!
//! Each begins with a plan for the proxies of the application. The rest runs beside the steps, from the moment when the plan hits.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_engine::internal::jetstream::OutgoingMessage;
use lifeboat_wait::pause_for;
use tokio::sync::oneshot;

use crate::environment::apps::{App, CrashPoint, Ending, Hit, Plan};
use crate::environment::consumption::CONSUMED_WITHIN;
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::state::{FaultSettings, ServiceFault};
use crate::environment::step_error::{Outcome, not_run};
use crate::environment::supervision::GRACE;
use crate::history::{
    AccountFact, AppAck, AppConsumer, AppDelivery, AppEvent, Event, InstanceChange, InstanceEvent,
    ServiceFact,
};
use crate::model::ConsumerRules;
use crate::spec::Fault;
use crate::traffic::jetstream::AckSubject;

/// A worker can collect a batch for ten seconds before it calls a dependency.
const HITS_WITHIN: Duration = Duration::from_secs(15);
/// The time for a worker to send an early acknowledgement, or to respond to a failure.
const REACTION: Duration = Duration::from_millis(250);
const CLOSES_WITHIN: Duration = Duration::from_secs(5);
/// A service connects first, and can then find that another instance has its port or its consumer.
const STARTUP: Duration = Duration::from_millis(700);
/// SIGTERM comes at this delivery, while work of this length keeps both instances busy.
const DEPLOYMENT_DELIVERIES: u64 = 6;
const DEPLOYMENT_WORK: Duration = Duration::from_millis(100);
/// In a backlog, this many messages together take `ack_wait`, unless that needs longer work.
const BACKLOG_MESSAGES: u32 = 5;
/// Beside a second instance, a batch of this many messages ends within `ack_wait`.
const MAX_HARMLESS_BATCH: u32 = 15;
const MAX_BACKLOG_WORK: Duration = Duration::from_secs(2);
/// Slow work outlasts no longer `ack_wait`.
const MAX_ACK_WAIT: Duration = Duration::from_secs(120);
const OVERTIME: Duration = Duration::from_millis(1500);
/// After the end of an instance, the drill waits for no longer `ack_wait`.
const MAX_AWAITED_REDELIVERY: Duration = Duration::from_secs(5);
const RESPONSE_WITHIN: Duration = Duration::from_secs(2);

impl DrillContext<'_> {
    pub(super) async fn begin_service_fault(
        &self,
        settings: &FaultSettings,
    ) -> Outcome<ServiceFault> {
        let fault = settings.fault;
        let spec = self.setup.service(settings.app.as_deref());
        let app = self.apps.running(
            &spec
                .ok_or_else(|| not_run("the drill starts no service"))?
                .name,
        )?;
        let plan = plan_of(settings)
            .ok_or_else(|| not_run(format!("{fault} is no fault of a service")))?;
        if [Fault::Deployment, Fault::SlowJob].contains(&fault) {
            self.start_second_instance(&app).await;
        }
        let hit = app.faults().begin(plan);
        if fault == Fault::Deployment {
            app.faults().set_delay(DEPLOYMENT_WORK);
        }
        Ok(ServiceFault { fault, app, hit })
    }

    pub(super) async fn end_service_fault(
        &self,
        fault: ServiceFault,
        outcome: Option<oneshot::Receiver<Outcome>>,
    ) -> Outcome {
        let ServiceFault { fault, app, hit } = fault;
        let has_hit = || hit.borrow().is_some();
        wait_at_most(HITS_WITHIN, || has_hit() || !app.is_running()).await;
        if !has_hit() {
            app.faults().end();
        }
        if let Some(outcome) = outcome {
            outcome.await.map_err(not_run)??;
        }
        if !has_hit() {
            self.record_miss(&format!("the fault {fault}"), describe_miss(fault));
        }
        self.give_up_poisoned_message(&app).await
    }

    pub(super) async fn serve_service_faults(&self) -> ! {
        loop {
            self.service_fault_began.notified().await;
            let Some((mut fault, outcome)) = self.service.lock().waiting_service_fault.take()
            else {
                continue;
            };
            let hit = fault
                .hit
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|hit| hit.clone());
            let _received = outcome.send(match hit {
                Some(hit) => self.carry_out(&fault, hit).await,
                None => Ok(()),
            });
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults of a service are crashes"
    )]
    async fn carry_out(&self, ServiceFault { fault, app, .. }: &ServiceFault, hit: Hit) -> Outcome {
        let outcome = match fault {
            Fault::Deployment => self.replace_oldest_instance(app).await,
            Fault::Backlog => self.slow_all_work(app, hit.consumer.as_ref()).await,
            Fault::SlowJob => self.slow_one_job(app, hit.consumer.as_ref()).await,
            Fault::FailedWork => {
                pause_for(REACTION).await;
                Ok(())
            }
            Fault::PoisonMessage => {
                self.record_poisoned(hit.poisoned);
                return Ok(());
            }
            Fault::CrashBeforeCall => {
                pause_for(REACTION).await;
                self.crash(app).await
            }
            _ => self.crash(app).await,
        };
        app.faults().end();
        outcome
    }

    async fn crash(&self, app: &Arc<App>) -> Outcome {
        let _turn = app.turn.lock().await;
        app.faults().cut_off();
        let instances = app.instances().numbers();
        app.instances().end(|_| true, Ending::Kill).await;
        record_change(app, &instances, &InstanceChange::Killed);
        if !wait_at_most(CLOSES_WITHIN, || {
            app.activity(|activity| activity.open_connections == 0)
        })
        .await
        {
            return Err(not_run(format!(
                "app {} is still connected after SIGKILL. If it runs in a container, name the command that removes the container in `kill`, or with --kill",
                app.spec.name
            )));
        }
        app.faults().close_dependencies();
        app.faults().end();
        self.skip_ack_wait(app, &instances).await?;
        self.start_instance(app).await
    }

    /// A service that can't run twice is deployed by a stop and a start.
    async fn start_second_instance(&self, app: &Arc<App>) {
        let _turn = app.turn.lock().await;
        let before = app.instances().numbers();
        if before.len() != 1 {
            return;
        }
        if self.start_instance(app).await.is_ok() {
            pause_for(STARTUP).await;
        } else {
            app.instances()
                .end(|instance| !before.contains(&instance), Ending::Kill)
                .await;
        }
        if app.instances().numbers().len() < 2 {
            let text = format!(
                "app {}: a second instance did not start beside the first one, so they were not tried together",
                app.spec.name
            );
            self.note(text.clone());
            self.record(Event::Account {
                fact: AccountFact::OutOfScope { text },
            });
        }
    }

    async fn replace_oldest_instance(&self, app: &Arc<App>) -> Outcome {
        let _turn = app.turn.lock().await;
        let mut oldest = app.instances().numbers();
        oldest.truncate(1);
        record_change(app, &oldest, &InstanceChange::Terminated);
        let terminated_at = Instant::now();
        app.instances()
            .end(|instance| oldest.contains(&instance), Ending::Terminate)
            .await;
        if terminated_at.elapsed() >= GRACE {
            let reason = format!("had not ended {GRACE:?} after SIGTERM, and was killed");
            record_change(app, &oldest, &InstanceChange::Exited { reason });
        }
        app.faults().end();
        pause_for(REACTION).await;
        self.skip_ack_wait(app, &oldest).await?;
        if app.instances().numbers().is_empty() {
            self.start_instance(app).await?;
        }
        Ok(())
    }

    async fn slow_all_work(&self, app: &Arc<App>, consumer: Option<&AppConsumer>) -> Outcome {
        if app.spec.dependencies.is_empty() {
            return Ok(());
        }
        let ack_wait = self.ack_wait_to_outlast(consumer).await?;
        let requested = app.requests(|requests| requests.pulls.overridden_ack_wait);
        let work = (requested.unwrap_or(ack_wait) / BACKLOG_MESSAGES).min(MAX_BACKLOG_WORK);
        app.faults().set_delay(work);
        pause_for(ack_wait + work * 2 + OVERTIME).await;

        // A worker that works through a batch has no open pull, so only another instance gets its expired messages.
        let lighter_work = ack_wait / MAX_HARMLESS_BATCH;
        if lighter_work < work {
            app.faults().set_delay(lighter_work);
            pause_for(ack_wait).await;
        }
        self.start_second_instance(app).await;
        Ok(())
    }

    async fn slow_one_job(&self, app: &App, consumer: Option<&AppConsumer>) -> Outcome {
        let length = self.ack_wait_to_outlast(consumer).await? + OVERTIME;
        app.faults().set_delay(length);
        pause_for(length).await;
        Ok(())
    }

    async fn ack_wait_to_outlast(&self, consumer: Option<&AppConsumer>) -> Outcome<Duration> {
        let consumer = consumer.ok_or_else(|| not_run("no message was delivered"))?;
        let ack_wait = self
            .ack_wait_of(consumer)
            .await?
            .ok_or_else(|| not_run(format!("consumer {} no longer exists", consumer.name)))?;
        if ack_wait > MAX_ACK_WAIT {
            self.record_miss(
                "slow work",
                &format!(
                    "consumer {} has an ack_wait of more than {MAX_ACK_WAIT:?}",
                    consumer.name
                ),
            );
            return Ok(Duration::ZERO);
        }
        Ok(ack_wait)
    }

    /// Returns nothing if the consumer does not exist.
    async fn ack_wait_of(&self, consumer: &AppConsumer) -> Outcome<Option<Duration>> {
        let connection = self.connection().await?;
        let config = connection
            .consumer_config(&consumer.stream, &consumer.name)
            .await
            .map_err(not_run)?;
        Ok(config.map(|config| ConsumerRules(&config).ack_wait()))
    }

    /// Rejects the messages that ended instances still had, so that they come again now. Servers ignore that for finished ones.
    async fn skip_ack_wait(&self, app: &App, instances: &[u32]) -> Outcome {
        let mut left =
            app.held_messages(|held| held.left_by(instances, self.recorder.history.now_us()));
        left.sort_by(|first, second| first.consumer.cmp(&second.consumer));
        for deliveries in left.chunk_by(|first, second| first.consumer == second.consumer) {
            if self.ack_wait_of(&deliveries[0].consumer).await? > Some(MAX_AWAITED_REDELIVERY) {
                for delivery in deliveries {
                    self.respond_to(delivery, "-NAK").await?;
                }
            }
        }
        Ok(())
    }

    fn record_poisoned(&self, poisoned: Option<AppDelivery>) {
        if let Some(AppDelivery {
            consumer, sequence, ..
        }) = poisoned.clone()
        {
            self.record_service(ServiceFact::Poisoned { consumer, sequence });
        }
        self.service.lock().poisoned = poisoned;
    }

    /// Waits for all other messages, and then terminates that one as an operator would.
    async fn give_up_poisoned_message(&self, app: &App) -> Outcome {
        let Some(AppDelivery {
            consumer, sequence, ..
        }) = self.service.lock().poisoned.clone()
        else {
            return Ok(());
        };
        self.wait_consumed(None, CONSUMED_WITHIN).await?;
        if self.service.lock().has_stalled {
            return Ok(());
        }
        if let Some(delivery) = app.held_messages(|held| held.unfinished(&consumer, sequence)) {
            let ack = AppAck {
                consumer,
                sequence,
                is_final: true,
                is_progress: false,
                attempt: None,
            };
            app.record(AppEvent::Acked(ack.clone()));
            app.record(AppEvent::Terminated(ack));
            self.respond_to(&delivery, "+TERM").await?;
        }
        self.service.lock().poisoned = None;
        app.faults().end();
        Ok(())
    }

    async fn respond_to(&self, delivery: &AppDelivery, response: &'static str) -> Outcome {
        let connection = self.connection().await?;
        if let Some(subject) = AckSubject::of(delivery) {
            let message = OutgoingMessage {
                subject,
                headers: Vec::new(),
                payload: response.into(),
            };
            // The confirmation is empty, so it is no acknowledgement. Without it, the drill waits for `ack_wait`.
            let _confirmed = connection.publish(&message, RESPONSE_WITHIN).await;
        }
        Ok(())
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other faults concern the network and the servers"
)]
fn plan_of(&FaultSettings { fault, call, .. }: &FaultSettings) -> Option<Plan> {
    Some(match fault {
        Fault::CrashAfterDelivery => Plan::Crash(CrashPoint::AfterDelivery),
        Fault::CrashBeforeCall => Plan::Crash(CrashPoint::BeforeCall(call)),
        Fault::CrashAfterCall => Plan::Crash(CrashPoint::AfterCall(call)),
        Fault::CrashAfterPublish => Plan::Crash(CrashPoint::AfterPublish),
        Fault::CrashBeforeAcknowledgement => Plan::Crash(CrashPoint::BeforeAcknowledgement),
        Fault::CrashAfterAcknowledgement => Plan::Crash(CrashPoint::AfterAcknowledgement),
        Fault::Deployment => Plan::SlowWork {
            deliveries: DEPLOYMENT_DELIVERIES,
        },
        Fault::Backlog => Plan::SlowWork { deliveries: 1 },
        Fault::SlowJob => Plan::SlowJob { call },
        Fault::FailedWork => Plan::FailedWork { call },
        Fault::PoisonMessage => Plan::Poison,
        _ => return None,
    })
}

fn describe_miss(fault: Fault) -> &'static str {
    if fault == Fault::PoisonMessage {
        "no call to a dependency contained the ID of the third message, as with TLS"
    } else if fault.needs_dependency() {
        "the service did not call a dependency so often after a delivery"
    } else if fault == Fault::CrashAfterPublish {
        "no stream acknowledged a message of the service"
    } else {
        "the service received or acknowledged too few messages"
    }
}

fn record_change(app: &App, instances: &[u32], change: &InstanceChange) {
    for &instance in instances {
        let change = change.clone();
        app.record(AppEvent::Instance(InstanceEvent { instance, change }));
    }
}
