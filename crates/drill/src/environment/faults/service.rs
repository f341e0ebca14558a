//! The faults of a service itself: crashes, a deployment, and slow or failing work.
//!
//! Each begins with a plan for the proxies of the application. The rest runs beside the steps, from the moment when the plan hits.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use tokio::sync::oneshot;

use crate::environment::apps::{App, CallAim, CrashPoint, Ending, Hit, Plan};
use crate::environment::context::DrillContext;
use crate::environment::patience::wait_at_most;
use crate::environment::state::{FaultSettings, OpenServiceFault, ServiceFault};
use crate::environment::step_error::{Outcome, not_run};
use crate::environment::supervision::GRACE;
use crate::history::{
    AccountFact, AppConsumer, AppEvent, Event, InstanceChange, InstanceEvent, ServiceFact,
};
use crate::model::ConsumerRules;
use lifeboat_spec::internal::Fault;

/// A worker can collect a batch for ten seconds before it calls a dependency.
pub(super) const HITS_WITHIN: Duration = Duration::from_secs(15);
/// The time for a worker to send an early acknowledgement, or its last responses.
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
/// It outlasts the retries of boto3, redis-py and ioredis.
const LONGEST_FAILURE: Duration = Duration::from_secs(20);
/// The length of a failure for a worker that has never stopped retrying, and for a call that no response to NATS follows.
const SHORT_FAILURE: Duration = Duration::from_secs(1);
/// The restart of a database.
const DEPENDENCY_OUTAGE: Duration = Duration::from_secs(3);

impl DrillContext<'_> {
    pub(super) fn service_app(&self, name: Option<&str>) -> Outcome<Arc<App>> {
        let spec = self
            .setup
            .service(name)
            .ok_or_else(|| not_run("the drill starts no service"))?;
        self.apps.running(&spec.name)
    }

    pub(super) async fn begin_service_fault(
        &self,
        settings: &FaultSettings,
    ) -> Outcome<OpenServiceFault> {
        let fault = settings.fault;
        let app = self.service_app(settings.app.as_deref())?;
        let plan = plan_of(settings)
            .ok_or_else(|| not_run(format!("{fault} is no fault of a service")))?;
        if [Fault::Deployment, Fault::SlowJob].contains(&fault) {
            self.start_second_instance(&app).await;
        }
        let open = self.open_service_fault(fault, &app, plan, settings.length);
        if fault == Fault::Deployment {
            app.faults().set_delay(DEPLOYMENT_WORK);
        }
        Ok(open)
    }

    pub(super) fn open_service_fault(
        &self,
        fault: Fault,
        app: &Arc<App>,
        plan: Plan,
        length: Option<Duration>,
    ) -> OpenServiceFault {
        let fault = ServiceFault {
            fault,
            app: Arc::clone(app),
            hit: app.faults().begin(plan),
            length,
        };
        let (sender, outcome) = oneshot::channel();
        self.service.lock().waiting_service_fault = Some((fault.clone(), sender));
        self.service_fault_began.notify_one();
        OpenServiceFault { fault, outcome }
    }

    pub(super) async fn end_service_fault(&self, open: OpenServiceFault) -> Outcome {
        let ServiceFault {
            fault, app, hit, ..
        } = open.fault.clone();
        wait_at_most(HITS_WITHIN, || hit.borrow().is_some() || !app.is_running()).await;
        if open.close().await?.is_none() {
            self.record_miss(&format!("the fault {fault}"), describe_miss(fault));
        } else if [Fault::PoisonMessage, Fault::MalformedMessage].contains(&fault) {
            self.give_up_poisoned_messages(&app).await?;
        }
        Ok(())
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
    async fn carry_out(&self, fault: &ServiceFault, hit: Hit) -> Outcome {
        let app = &fault.app;
        let consumer = hit.delivery.as_ref().map(|delivery| &delivery.consumer);
        let outcome = match fault.fault {
            Fault::Deployment => self.replace_oldest_instance(app).await,
            Fault::Backlog => self.slow_all_work(app, consumer).await,
            Fault::SlowJob => self.slow_one_job(app, consumer).await,
            Fault::FailedCall | Fault::LostResponse => Ok(()),
            Fault::FailedWork => self.keep_failing(app, &hit).await,
            Fault::DependencyOutage => self.keep_away(app, &hit, fault.length).await,
            // These last until the other messages are done.
            Fault::PoisonMessage => return Ok(()),
            Fault::MalformedMessage => return self.send_malformed_message(app, hit).await,
            Fault::CrashBeforeCall => {
                pause_for(REACTION).await;
                self.crash(app).await
            }
            _ => self.crash(app).await,
        };
        app.faults().end();
        outcome
    }

    /// A worker may retry for ever. Once it has shown that, the failures of that dependency are short.
    async fn keep_failing(&self, app: &App, hit: &Hit) -> Outcome {
        let dependency = dependency_of(hit);
        let is_retried = self
            .service
            .lock()
            .retried_dependencies
            .contains(&dependency);
        let is_long = hit.is_during_work && !is_retried;
        let length = if is_long {
            LONGEST_FAILURE
        } else {
            SHORT_FAILURE
        };
        let instances = app.instances().numbers();
        let is_over = || !app.faults().is_failing() || app.instances().numbers() != instances;
        if !wait_at_most(length, is_over).await && is_long {
            self.service.lock().retried_dependencies.insert(dependency);
        }
        Ok(())
    }

    async fn keep_away(&self, app: &App, hit: &Hit, length: Option<Duration>) -> Outcome {
        self.record_service(ServiceFact::DependencyLeft(dependency_of(hit)));
        pause_for(length.unwrap_or(DEPENDENCY_OUTAGE)).await;
        self.record_service(ServiceFact::DependencyReturned(dependency_of(hit)));
        app.set_back();
        Ok(())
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
        self.start_instance(app).await
    }

    /// A service that can't run twice is deployed by a stop and a start.
    pub(super) async fn start_second_instance(&self, app: &Arc<App>) {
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
        app.set_back();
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
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other faults hit a call, the network or the servers"
)]
fn plan_of(settings: &FaultSettings) -> Option<Plan> {
    Some(match settings.fault {
        Fault::CrashAfterDelivery => Plan::Crash(CrashPoint::AfterDelivery),
        Fault::CrashAfterPublish => Plan::Crash(CrashPoint::AfterPublish),
        Fault::CrashBeforeAcknowledgement => Plan::Crash(CrashPoint::BeforeAcknowledgement),
        Fault::CrashAfterAcknowledgement => Plan::Crash(CrashPoint::AfterAcknowledgement),
        Fault::Deployment => Plan::SlowWork {
            deliveries: DEPLOYMENT_DELIVERIES,
        },
        Fault::Backlog => Plan::SlowWork { deliveries: 1 },
        Fault::DependencyOutage => Plan::Outage {
            dependency: settings.dependency.clone(),
        },
        Fault::PoisonMessage => Plan::Poison,
        Fault::MalformedMessage => Plan::Malformed,
        fault => Plan::Call(fault.effect_on_call()?, CallAim::Number(settings.call)),
    })
}

fn dependency_of(hit: &Hit) -> String {
    let position = hit.position.as_ref();
    position
        .map(|position| position.call.dependency.clone())
        .unwrap_or_default()
}

fn describe_miss(fault: Fault) -> &'static str {
    if fault == Fault::PoisonMessage {
        "no call to a dependency contained the ID of the third message"
    } else if fault == Fault::DependencyOutage {
        "no order has called that dependency"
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
