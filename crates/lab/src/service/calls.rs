//! Which faults have hit each call of an order.

use std::collections::{BTreeMap, BTreeSet};

use lifeboat_check::history::{
    AccountFact, CallFault, Event, ReachedCall, ServiceFact, TimedEvent,
};

#[derive(Debug, Default)]
pub struct CallTable {
    pub faults: BTreeSet<CallFault>,
    /// In the order in which an order makes them.
    pub rows: Vec<CallRow>,
}

/// The calls with the same words.
#[derive(Debug)]
pub struct CallRow {
    pub dependency: String,
    pub words: Option<String>,
    /// See [`ReachedCall::is_polled`].
    pub is_polled: bool,
    pub hits: BTreeMap<CallFault, u64>,
}

impl CallTable {
    pub fn of<'c>(calls: impl IntoIterator<Item = &'c ReachedCall>) -> Self {
        let mut table = Self::default();
        for call in calls {
            let is_same =
                |row: &CallRow| row.dependency == call.dependency && row.words == call.words;
            let index = table.rows.iter().position(is_same).unwrap_or_else(|| {
                table.rows.push(CallRow {
                    dependency: call.dependency.clone(),
                    words: call.words.clone(),
                    is_polled: false,
                    hits: BTreeMap::new(),
                });
                table.rows.len() - 1
            });
            let row = &mut table.rows[index];
            row.is_polled |= call.is_polled;
            *row.hits.entry(call.fault).or_default() += 1;
            table.faults.insert(call.fault);
        }
        table
    }
}

pub fn reached_calls(history: &[TimedEvent]) -> Vec<ReachedCall> {
    let calls = history.iter().filter_map(|timed| {
        let Event::Account {
            fact: AccountFact::Service(ServiceFact::CallReached(call)),
        } = &timed.event
        else {
            return None;
        };
        Some(call.clone())
    });
    calls.collect()
}
