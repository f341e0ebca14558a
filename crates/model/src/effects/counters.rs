//! Finds what a counter has lost (ADR-49).
//!
//! Each message has the running total, and the server continues from the last message of the subject. So a counter that was
//! purged at 1000 and then got +3 shows 3. Its old messages do not repair that, but an increment of 1000 does.

use serde::Deserialize;

use crate::headers::exact_header;

/// A message of a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    pub total: i128,
    pub increment: i128,
}

/// What shows that a counter has lost its saved message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CounterLoss {
    /// The stream was created after the backup, and began at its first sequence.
    NewStream,
    /// The limits of the stream would have kept the message.
    Removed,
    /// The limits can have removed the message, and further ones that took the counter to any total.
    Unproven,
}

/// What a backup and a running stream have of one counter.
#[derive(Debug, Clone, Copy)]
pub struct CounterHistory {
    pub saved_total: i128,
    /// The total of the last live message from before the saved one, or 0.
    pub earlier_total: i128,
    /// The first live message from after the saved one.
    pub later: Option<Reading>,
    pub loss: CounterLoss,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostTotal {
    /// The counter lacks this much, which can be 0.
    Known(i128),
    Unknown,
}

impl Reading {
    /// Returns `None` for a total beyond 128 bits, and for one that sources have added up: they repeat their own totals.
    pub fn of(headers: &[u8], payload: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Payload<'a> {
            val: &'a str,
        }
        if exact_header(headers, "Nats-Counter-Sources").is_some() {
            return None;
        }
        let payload: Payload<'_> = serde_json::from_slice(payload).ok()?;
        let increment = exact_header(headers, "Nats-Incr")?;
        Some(Self {
            total: payload.val.parse().ok()?,
            increment: str::from_utf8(increment).ok()?.parse().ok()?,
        })
    }
}

impl CounterHistory {
    pub fn lost_total(self) -> LostTotal {
        let base = match self.later {
            Some(later) => later.total.checked_sub(later.increment),
            None => Some(self.earlier_total),
        };
        let lost = base.and_then(|base| match self.loss {
            CounterLoss::NewStream => {
                // Once the limits have removed the first messages, one of them can have added the saved total.
                let lacks_total =
                    base == 0 || base.unsigned_abs() < self.saved_total.unsigned_abs();
                lacks_total.then_some(self.saved_total)
            }
            _ if base == self.saved_total => Some(0),
            CounterLoss::Unproven if self.later.is_some() => None,
            CounterLoss::Removed | CounterLoss::Unproven => {
                let continues_earlier = base == self.earlier_total;
                (self.saved_total.checked_sub(base)).filter(|_| continues_earlier)
            }
        });
        lost.map_or(LostTotal::Unknown, LostTotal::Known)
    }
}
