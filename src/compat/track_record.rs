//! The keys that format 3 adds to each run of a track record. The public `RunSummary` can get no new fields.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::checker::RunRecord;

/// Runs from before format 3 have none of these keys.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Details {
    /// The release that has judged the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lifeboat: Option<String>,
    /// The number of acknowledged messages, of which a known failure may lose only a share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) acknowledged: Option<u64>,
}

/// The details by the start time of each run, which has nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct RunDetails(BTreeMap<String, Details>);

impl RunDetails {
    /// Reads the details from the JSON of a table.
    pub(crate) fn parse(table: &[u8]) -> serde_json::Result<Self> {
        let mut table: Value = serde_json::from_slice(table)?;
        let mut details = Self::default();
        let rows = table.get_mut("rows").and_then(Value::as_array_mut);
        for run in rows.into_iter().flatten().flat_map(runs_of) {
            if let Some(began_at) = run["at"].as_str() {
                details.add(began_at, Details::deserialize(&*run)?);
            }
        }
        Ok(details)
    }

    /// `release` has judged the run.
    pub(crate) fn add_run(&mut self, run: &RunRecord, release: Option<&str>) {
        let details = Details {
            lifeboat: release.map(str::to_owned),
            acknowledged: Some(run.report.metrics.acknowledged),
        };
        self.add(&run.began_at, details);
    }

    fn add(&mut self, began_at: &str, details: Details) {
        self.0.insert(began_at.to_owned(), details);
    }

    pub(crate) fn of_run(&self, began_at: &str) -> Option<&Details> {
        self.0.get(began_at)
    }

    /// Returns the JSON of a row, with the details in each run.
    pub(crate) fn row_json(&self, row: &impl Serialize) -> serde_json::Result<String> {
        let mut row = serde_json::to_value(row)?;
        for run in runs_of(&mut row) {
            let details = run["at"]
                .as_str()
                .and_then(|began_at| self.of_run(began_at));
            if let (Value::Object(run), Value::Object(keys)) = (run, serde_json::to_value(details)?)
            {
                run.extend(keys);
            }
        }
        serde_json::to_string(&row)
    }
}

fn runs_of(row: &mut Value) -> impl Iterator<Item = &mut Value> {
    let cells = row.get_mut("cells").and_then(Value::as_object_mut);
    let histories = cells
        .into_iter()
        .flatten()
        .filter_map(|(_, cell)| cell.get_mut("history")?.as_array_mut());
    histories.flatten()
}
