//! What a fault of a service is meant to hit, and what it has hit.

use std::collections::BTreeSet;

use super::order_calls::{Piece, Position};
use crate::history::{AppDelivery, CallFault};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Plan {
    Crash(CrashPoint),
    Call(CallFault, CallAim),
    /// Hits at a delivery, and slows all calls from the start.
    SlowWork {
        deliveries: u64,
    },
    /// Hits at a call to this dependency, or else to any.
    Outage {
        dependency: Option<String>,
    },
    Poison,
    /// Hits at the first delivery, whose beginning becomes the malformed message.
    Malformed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashPoint {
    AfterDelivery,
    AfterPublish,
    BeforeAcknowledgement,
    AfterAcknowledgement,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CallAim {
    /// It counts from the first delivery during the fault, and from 1.
    Number(u64),
    /// The first call at another position than these.
    Except(BTreeSet<Position>),
    At(Position),
}

/// Where a fault has hit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hit {
    /// The newest one.
    pub(crate) delivery: Option<AppDelivery>,
    pub(crate) position: Option<Position>,
    /// Whether a delivery was waiting for its response.
    pub(crate) is_during_work: bool,
    pub(crate) malformed_payload: Vec<u8>,
}

impl CallAim {
    /// `calls_before` is the number of calls before the first delivery, once there was one.
    pub(super) fn matches(&self, piece: &Piece, calls_before: Option<u64>) -> bool {
        match (self, &piece.position) {
            (Self::Number(number), _) => {
                calls_before.is_some_and(|before| piece.number >= before + number)
            }
            (Self::Except(tried), Some(position)) => !tried.contains(position),
            (Self::At(aim), Some(position)) => aim == position,
            (Self::Except(_) | Self::At(_), None) => false,
        }
    }
}
