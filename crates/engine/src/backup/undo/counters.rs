//! Gives counters that have begun again their saved totals, each with one increment.

use std::collections::BTreeMap;

use super::identity::{marked, original_time_ns};
use super::wording::first_of;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::{Expiry, Message};
use lifeboat_model::internal::effects::{CounterHistory, CounterLoss, LostTotal, Reading};
use lifeboat_model::internal::{HeaderBlock, count, parse_time_ns};

#[derive(Debug, Clone, Copy)]
pub struct CounterMessage {
    pub sequence: u64,
    original_ns: i64,
    /// Whether an earlier repair has added it.
    is_carry: bool,
    /// Not set if the message has no total that we can add to.
    reading: Option<Reading>,
}

/// The increment that adds a saved total to a counter.
#[derive(Debug, Clone)]
pub struct Carry {
    pub subject: Vec<u8>,
    amount: i128,
    /// The total afterwards.
    pub total: i128,
    /// The time of the last saved message.
    saved_ns: i64,
    /// Whether the counter has changed since its loss. If not, the saved message alone would repair it.
    pub(crate) has_later: bool,
}

/// The counters of a backup, with the messages that the running stream has of them.
#[derive(Debug, Default)]
pub struct CounterLedger(BTreeMap<Vec<u8>, Counter>);

#[derive(Debug)]
struct Counter {
    saved: CounterMessage,
    last_earlier: Option<CounterMessage>,
    first_later: Option<CounterMessage>,
    last: Option<CounterMessage>,
    /// What the repairs from older backups have added.
    carried: i128,
    has_saved_total: bool,
}

#[derive(Debug, Default)]
pub struct CounterRepairs {
    pub carries: Vec<Carry>,
    /// The number of counters that lack nothing.
    pub whole: u64,
    /// The counters of which it is unknown whether they lack their saved totals.
    unknown: Vec<String>,
}

/// Whether a stream was created after its backup. It can also have been restored since.
pub fn is_new_stream(backup: &StreamBackup, created: Option<&str>) -> bool {
    let manifest = backup.files.manifest.as_ref();
    let saved = manifest.and_then(|manifest| manifest.stream_created.as_deref());
    let created_ns = created.and_then(parse_time_ns);
    created_ns > saved.and_then(parse_time_ns) && created_ns > backup.last_time_ns()
}

impl CounterMessage {
    pub fn of(message: &Message<'_>) -> Self {
        let original_ns = original_time_ns(message);
        Self {
            sequence: message.sequence,
            original_ns,
            is_carry: original_ns != message.time_ns,
            reading: Reading::of(message.headers, message.payload),
        }
    }

    /// Counters have no time to live of their own.
    pub(crate) fn has_expired(self, expiries: &[Expiry], now_ns: i64) -> bool {
        let message = Message {
            sequence: self.sequence,
            subject: &[],
            headers: &[],
            payload: &[],
            time_ns: self.original_ns,
        };
        expiries
            .iter()
            .any(|expiry| expiry.is_expired(&message, now_ns))
    }
}

impl Carry {
    /// Its mark keeps a repeated repair from adding the total twice.
    pub fn headers(&self) -> HeaderBlock {
        let increment = HeaderBlock::default().with_increment(self.amount);
        marked(increment, self.saved_ns)
    }
}

impl CounterLedger {
    /// Takes the messages of the backup in their order, before all live ones.
    pub fn add_saved(&mut self, subject: &[u8], message: CounterMessage) {
        let counter = Counter {
            saved: message,
            last_earlier: None,
            first_later: None,
            last: None,
            carried: 0,
            has_saved_total: false,
        };
        self.0.insert(subject.to_vec(), counter);
    }

    pub fn add_live(&mut self, subject: &[u8], message: CounterMessage) {
        let Some(counter) = self.0.get_mut(subject) else {
            return;
        };
        let saved_ns = counter.saved.original_ns;
        if message.original_ns == saved_ns || (message.is_carry && message.original_ns > saved_ns) {
            counter.has_saved_total = true;
        } else if !message.is_carry && message.original_ns < saved_ns {
            counter.last_earlier = Some(message);
        } else {
            counter.first_later.get_or_insert(message);
            let carried = message.reading.filter(|_| message.is_carry);
            let amount = carried.map_or(0, |reading| reading.increment);
            counter.carried = counter.carried.saturating_add(amount);
        }
        counter.last = Some(message);
    }

    /// `loss_of` says why the stream lacks a saved message.
    pub fn repairs(self, loss_of: impl Fn(CounterMessage) -> CounterLoss) -> CounterRepairs {
        let mut repairs = CounterRepairs::default();
        for (subject, counter) in self.0 {
            if counter.has_saved_total {
                repairs.whole += 1;
                continue;
            }
            match counter.carry(&subject, loss_of(counter.saved)) {
                Some(carry) if carry.amount == 0 => repairs.whole += 1,
                Some(carry) => repairs.carries.push(carry),
                None => repairs.unknown.push(counter.describe(&subject)),
            }
        }
        repairs
    }
}

impl Counter {
    /// Returns `None` if the lost amount is unknown.
    fn carry(&self, subject: &[u8], loss: CounterLoss) -> Option<Carry> {
        let total_of = |message: Option<CounterMessage>| match message {
            Some(message) => message.reading.map(|reading| reading.total),
            None => Some(0),
        };
        let history = CounterHistory {
            saved_total: self.saved.reading?.total,
            earlier_total: total_of(self.last_earlier)?,
            later: match self.first_later {
                Some(message) => Some(message.reading?),
                None => None,
            },
            loss,
        };
        let LostTotal::Known(lost) = history.lost_total() else {
            return None;
        };

        let amount = if lost == 0 {
            0
        } else {
            lost.checked_sub(self.carried)?
        };
        Some(Carry {
            subject: subject.to_vec(),
            amount,
            total: total_of(self.last)?.checked_add(amount)?,
            saved_ns: self.saved.original_ns,
            has_later: history.later.is_some(),
        })
    }

    fn describe(&self, subject: &[u8]) -> String {
        let subject = String::from_utf8_lossy(subject);
        match self.saved.reading {
            Some(saved) => format!("{subject} had {}", saved.total),
            None => subject.into_owned(),
        }
    }
}

impl CounterRepairs {
    pub fn has_unknown(&self) -> bool {
        !self.unknown.is_empty()
    }

    pub fn describe_carries(&self) -> Option<String> {
        let totals = self.carries.iter().map(|carry| {
            let subject = String::from_utf8_lossy(&carry.subject);
            format!("{subject} {:+} = {}", carry.amount, carry.total)
        });
        (!self.carries.is_empty()).then(|| {
            format!(
                "one increment each adds the saved total to {}: {}",
                count(self.carries.len() as u64, "counter"),
                first_of(totals.collect())
            )
        })
    }

    pub fn describe_unknown(&self) -> Option<String> {
        (!self.unknown.is_empty()).then(|| {
            format!(
                "it is unknown whether {} began again at 0 since the backup, so the current totals stay; \
                 if so, publish the saved total as an increment: {}",
                count(self.unknown.len() as u64, "counter"),
                first_of(self.unknown.clone())
            )
        })
    }
}
