//! Lets a fault hit each call of an order, as SQLite tests its allocations.
//!
//! It places one order at a time. The fault hits the first call of that order which it has not hit before. The loop ends with the
//! first order that meets no fault.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;

use super::service::HITS_WITHIN;
use crate::environment::apps::{App, CallAim, Plan, Position};
use crate::environment::consumption::CONSUMED_WITHIN;
use crate::environment::context::DrillContext;
use crate::environment::orders::OrderSource;
use crate::environment::patience::wait_at_most;
use crate::environment::step_error::Outcome;
use crate::history::{CallFault, FaultKind, ReachedCall, ServiceFact};
use crate::traffic::CallName;
use lifeboat_spec::internal::Fault;

/// The calls that a service makes in this time without an order are polls.
const IDLE_TIME: Duration = Duration::from_secs(1);
/// Calls can follow the acknowledgement by this time.
const AFTERMATH: Duration = Duration::from_secs(1);
/// It ends the loop of a service whose calls differ with each order.
const MAX_ORDERS: usize = 1000;
/// After a fault, each connection of a pool can have to log in again, and such an order omits calls like the check of a connection.
const MAX_POOL: usize = 10;
/// How many orders in a row can make calls that the next one does not, as when a library prepares a statement or logs in.
const MAX_MODEL_ORDERS: usize = 3;
/// Each slow call outlasts `ack_wait`. No further one begins after this time.
const SLOW_CALLS_TIME: Duration = Duration::from_secs(20);

/// The loop of one fault.
struct Sweep<'s, 'a> {
    context: &'s DrillContext<'a>,
    app: Arc<App>,
    fault: Fault,
    effect: CallFault,
    orders: &'s OrderSource,
}

/// What has become of one order of a loop.
enum Round {
    Hit(Position),
    /// The order has ended without meeting the fault.
    Complete,
    /// The same, but it has logged in, so that the next order can make other calls.
    Unusual,
    Refused,
    ServiceFailed,
}

/// Whether the service is known to log in for each order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Logins {
    Usual,
    Unusual,
}

impl DrillContext<'_> {
    pub(crate) async fn hit_each_call(
        &self,
        fault: Fault,
        effect: CallFault,
        app: Option<&str>,
        orders: &OrderSource,
    ) -> Outcome {
        if self.has_service_failed() {
            return Ok(());
        }
        let sweep = Sweep {
            context: self,
            app: self.service_app(app)?,
            fault,
            effect,
            orders,
        };
        sweep.learn_polls().await;
        let miss = if effect == CallFault::Slowness {
            sweep.slow_some_calls().await?
        } else {
            sweep.hit_all_calls().await?
        };
        if let Some(miss) = miss {
            self.record_miss(&format!("the fault {fault}"), miss);
        }
        Ok(())
    }
}

impl Sweep<'_, '_> {
    async fn learn_polls(&self) {
        if !std::mem::replace(&mut self.context.service.lock().knows_polls, true) {
            self.app.faults().calls(|calls| calls.is_idle = true);
            pause_for(IDLE_TIME).await;
            self.app.faults().calls(|calls| calls.is_idle = false);
        }
    }

    /// Returns why the fault has not hit every call.
    async fn hit_all_calls(&self) -> Outcome<Option<&'static str>> {
        let mut tried = BTreeSet::new();
        let mut unusual_orders = 0;
        while tried.len() < MAX_ORDERS {
            let logins = if unusual_orders < MAX_POOL {
                Logins::Unusual
            } else {
                Logins::Usual
            };
            match self
                .try_order(CallAim::Except(tried.clone()), logins)
                .await?
            {
                Round::Hit(position) => {
                    tried.insert(position);
                    unusual_orders = 0;
                }
                Round::Unusual => unusual_orders += 1,
                Round::Complete if tried.is_empty() => return Ok(self.explain_silence()),
                Round::Complete | Round::ServiceFailed => return Ok(None),
                Round::Refused => {
                    return Ok(Some("the service has refused an order that met no fault"));
                }
            }
        }
        Ok(Some(
            "after 1000 orders, each still made a call of a new kind",
        ))
    }

    /// Not every call can outlast `ack_wait`. The most telling one precedes the last call with the ID: the worker has then looked
    /// for an earlier result, and has not yet written its own.
    async fn slow_some_calls(&self) -> Outcome<Option<&'static str>> {
        self.context.place_order(self.orders).await?;
        self.wait_for_work(Logins::Usual).await?;
        let mut positions = self.calls_to_slow();
        if positions.is_empty() {
            return Ok(self.explain_silence());
        }
        self.context.start_second_instance(&self.app).await;
        let started = Instant::now();
        for _ in 0..MAX_MODEL_ORDERS {
            let mut has_hit = false;
            for position in positions {
                match self.try_order(CallAim::At(position), Logins::Usual).await? {
                    Round::Hit(_) if started.elapsed() < SLOW_CALLS_TIME => has_hit = true,
                    Round::Hit(_) | Round::ServiceFailed => return Ok(None),
                    Round::Complete | Round::Unusual | Round::Refused => {}
                }
            }
            if has_hit {
                return Ok(None);
            }
            positions = self.calls_to_slow();
        }
        Ok(Some("no later order made the calls of the first one"))
    }

    /// Returns the calls of the latest order, beginning with the most telling one.
    fn calls_to_slow(&self) -> Vec<Position> {
        let mut positions = self.app.faults().calls(|calls| calls.positions.clone());
        let last_write = positions.iter().rposition(|position| position.has_id);
        let last = last_write.unwrap_or(positions.len().saturating_sub(1));
        positions.rotate_left(last.saturating_sub(1));
        positions
    }

    /// One kind of order may need no dependency.
    fn explain_silence(&self) -> Option<&'static str> {
        let has_calls = self.app.faults().calls(|calls| !calls.uses.is_empty());
        (!has_calls && !self.context.has_service_failed())
            .then_some("no order has called a dependency")
    }

    async fn try_order(&self, aim: CallAim, logins: Logins) -> Outcome<Round> {
        let context = self.context;
        if context.has_service_failed() {
            return Ok(Round::ServiceFailed);
        }
        context.record_service(ServiceFact::FaultBegan(FaultKind::Other));
        let open =
            context.open_service_fault(self.fault, &self.app, Plan::Call(self.effect, aim), None);
        let mut hit = open.fault.hit.clone();
        let placed = context.place_order(self.orders).await;
        let worked = tokio::select! {
            biased;
            _hit = hit.wait_for(Option::is_some) => Ok(()),
            worked = self.wait_for_work(logins), if placed.is_ok() => worked,
            () = std::future::ready(()), if placed.is_err() => Ok(()),
        };
        let hit = open.close().await?;
        let is_accepted = placed?;
        worked?;
        context.wait_consumed(None, CONSUMED_WITHIN).await?;
        let Some(position) = hit.and_then(|hit| hit.position) else {
            return Ok(if context.has_service_failed() {
                Round::ServiceFailed
            } else if !is_accepted {
                Round::Refused
            } else if self.is_unusual(logins) {
                Round::Unusual
            } else {
                Round::Complete
            });
        };
        context.record_service(ServiceFact::CallReached(ReachedCall {
            dependency: position.call.dependency.clone(),
            words: position.call.name.words(),
            is_polled: position.is_polled,
            fault: self.effect,
        }));
        Ok(Round::Hit(position))
    }

    fn is_unusual(&self, logins: Logins) -> bool {
        let is_login = |position: &Position| position.call.name == CallName::Login;
        logins == Logins::Unusual
            && self
                .app
                .faults()
                .calls(|calls| calls.positions.iter().any(is_login))
    }

    /// A worker can acknowledge first, and call its dependencies later.
    async fn wait_for_work(&self, logins: Logins) -> Outcome {
        self.context.wait_consumed(None, CONSUMED_WITHIN).await?;
        let has_calls = || self.app.faults().calls(|calls| !calls.positions.is_empty());
        wait_at_most(HITS_WITHIN, || {
            has_calls() || self.context.has_service_failed()
        })
        .await;
        if !self.is_unusual(logins) {
            pause_for(AFTERMATH).await;
        }
        self.context.wait_consumed(None, CONSUMED_WITHIN).await
    }
}
