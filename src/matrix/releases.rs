//! Which release of Lifeboat has judged each run of a track record. The public [`super::RunSummary`] can get no field for that.

use std::collections::BTreeMap;

use serde_json::Value;

use super::table::Row;

const KEY: &str = "lifeboat";

/// The releases by the start time of each run, which has nanoseconds.
#[derive(Debug, Default)]
pub(crate) struct Releases(BTreeMap<String, String>);

impl Releases {
    /// Reads them from the JSON of a table. Runs from before format 3 have none.
    pub(crate) fn of_table(mut table: Value) -> Self {
        let mut releases = Self::default();
        let rows = table.get_mut("rows").and_then(Value::as_array_mut);
        for run in rows.into_iter().flatten().flat_map(runs_of) {
            if let Some((began_at, release)) = run["at"].as_str().zip(run[KEY].as_str()) {
                releases.add(began_at, release);
            }
        }
        releases
    }

    pub(crate) fn add(&mut self, began_at: &str, release: &str) {
        self.0.insert(began_at.to_owned(), release.to_owned());
    }

    pub(crate) fn of_run(&self, began_at: &str) -> Option<&str> {
        self.0.get(began_at).map(String::as_str)
    }

    /// Returns the JSON of a row, with the release in each run.
    pub(crate) fn row_json(&self, row: &Row) -> serde_json::Result<String> {
        let mut row = serde_json::to_value(row)?;
        for run in runs_of(&mut row) {
            if let Some(release) = run["at"]
                .as_str()
                .and_then(|began_at| self.of_run(began_at))
            {
                run[KEY] = release.into();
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
