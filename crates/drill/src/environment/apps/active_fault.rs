//! What the current fault of a service has seen and hit so far.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::order_calls::{OrderCalls, Piece};
use super::plan::{Hit, Plan};
use super::poison::Poison;
use crate::history::{AppDelivery, CallFault};
use lifeboat_archive::internal::protocol::Message;

/// A worker has given up if it makes no call for this time after a failure.
const SILENCE: Duration = Duration::from_millis(2500);
/// From this many failures on, a library is repeating the call, and its pauses grow.
const RETRIES: u64 = 3;
const SILENCE_BETWEEN_RETRIES: Duration = Duration::from_secs(10);

pub(super) struct ActiveFault {
    pub(super) plan: Plan,
    hit: watch::Sender<Option<Hit>>,
    delivery: Option<AppDelivery>,
    pub(super) deliveries: u64,
    calls_before_delivery: Option<u64>,
    pub(super) failures: Option<Failures>,
    /// Whether nothing that the service sends arrives any more. SIGSTOP does not reach a container.
    pub(super) is_cut_off: bool,
    pub(super) poison: Poison,
}

/// A lasting failure, while it lasts.
pub(super) struct Failures {
    pub(super) dependency: String,
    pub(super) count: u64,
    pub(super) last_at: Instant,
}

impl ActiveFault {
    pub(super) fn new(plan: Plan, hit: watch::Sender<Option<Hit>>) -> Self {
        Self {
            plan,
            hit,
            delivery: None,
            deliveries: 0,
            calls_before_delivery: None,
            failures: None,
            is_cut_off: false,
            poison: Poison::default(),
        }
    }

    pub(super) fn has_hit(&self) -> bool {
        self.hit.borrow().is_some()
    }

    /// Only the first hit counts.
    pub(super) fn strike(&self, hit: Hit) {
        if !self.has_hit() {
            let delivery = self.delivery.clone();
            self.hit.send_replace(Some(Hit { delivery, ..hit }));
        }
    }

    /// Returns the fault of a call if this piece is its aim.
    pub(super) fn strike_call(
        &self,
        piece: &Piece,
        faults: &[CallFault],
        calls: &OrderCalls,
    ) -> Option<CallFault> {
        let Plan::Call(fault, aim) = &self.plan else {
            return None;
        };
        if self.has_hit()
            || !faults.contains(fault)
            || !aim.matches(piece, self.calls_before_delivery)
        {
            return None;
        }
        self.strike(Hit {
            position: piece.position.clone(),
            is_during_work: calls.is_working(),
            ..Hit::default()
        });
        Some(*fault)
    }

    /// Whether calls still fail, because the worker has neither responded nor given up.
    pub(super) fn is_failing(&self) -> bool {
        self.failures.as_ref().is_some_and(|failures| {
            let silence = if failures.count < RETRIES {
                SILENCE
            } else {
                SILENCE_BETWEEN_RETRIES
            };
            failures.last_at.elapsed() < silence
        })
    }

    pub(super) fn add_delivery(
        &mut self,
        delivery: &AppDelivery,
        message: &Message<'_>,
        calls: &OrderCalls,
    ) {
        self.deliveries += 1;
        self.delivery = Some(delivery.clone());
        self.calls_before_delivery.get_or_insert(calls.count);
        match self.plan {
            Plan::Poison => self.poison.add(delivery, message, calls),
            Plan::Malformed => {
                let malformed_payload = self.poison.add_or_cut(delivery, message);
                self.strike(Hit {
                    malformed_payload,
                    ..Hit::default()
                });
            }
            Plan::SlowWork { deliveries } if self.deliveries >= deliveries => {
                self.strike(Hit::default())
            }
            Plan::SlowWork { .. } | Plan::Crash(_) | Plan::Call(..) | Plan::Outage { .. } => {}
        }
    }
}
