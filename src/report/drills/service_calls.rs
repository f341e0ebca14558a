//! Formats which faults have hit each call of an order.

use lifeboat_check::history::CallFault;
use serde_json::{Value, json};

use lifeboat_lab::internal::service::{CallRow, CallTable};

pub(crate) fn header(calls: &CallTable) -> Vec<&'static str> {
    let faults = calls.faults.iter().map(|fault| match fault {
        CallFault::SingleFailure => "failed once",
        CallFault::LastingFailure => "kept failing",
        CallFault::LostResponse => "no response",
        CallFault::KillBefore => "kill before",
        CallFault::KillAfter => "kill after",
        CallFault::Slowness => "slow",
    });
    ["dependency", "call"].into_iter().chain(faults).collect()
}

pub(crate) fn rows(calls: &CallTable) -> impl Iterator<Item = Vec<String>> {
    calls.rows.iter().map(|row| {
        let hits = calls.faults.iter().map(|fault| row.hits.get(fault));
        let hits = hits.map(|hits| hits.map_or_else(|| String::from("-"), u64::to_string));
        [row.dependency.clone(), name(row)]
            .into_iter()
            .chain(hits)
            .collect()
    })
}

pub(crate) fn json(calls: &CallTable) -> Value {
    let rows = calls.rows.iter().map(|row| {
        json!({ "dependency": row.dependency, "call": row.words, "polled": row.is_polled, "hits": row.hits })
    });
    rows.collect()
}

fn name(row: &CallRow) -> String {
    let words = row.words.as_deref().unwrap_or("(unreadable)");
    if row.is_polled {
        format!("{words} (also polled)")
    } else {
        words.to_owned()
    }
}
