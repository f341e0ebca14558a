//! Reads the runs, matrices and restore tests that earlier releases have stored in other ways.

use std::fs;

use serde::de::DeserializeOwned;
use serde_json::Value;

use lifeboat_check::checker::Run;
use lifeboat_check::compat::keys::{Key, for_each_object, parse_upgraded, upgrade};
use lifeboat_check::format::{NEWEST, NEWEST_RESULT};
use lifeboat_drill::internal::compat::words::{
    FINDINGS, GUARANTEE_KEY, RESULTS, current_guarantee,
};
use lifeboat_drill::internal::restore_test;

/// A kind of document, with its renamed parts.
pub struct Layout {
    pub newest_format: u64,
    keys: &'static [Key],
    /// The path of the objects with a guarantee, and their key with the name of the drill.
    drills: Option<(&'static str, &'static str)>,
}

const fn result(at: &'static str) -> Key {
    Key::renamed(at, "verdict", "result").with_values(RESULTS)
}

const fn artifacts(at: &'static str) -> Key {
    Key::renamed(at, "evidence", "artifacts")
}

/// A key with kinds of findings that kept its name.
const fn findings(at: &'static str, key: &'static str) -> Key {
    Key::renamed(at, key, key).with_values(FINDINGS)
}

/// `result.json`, and the run in a line of `results.jsonl`.
pub const RUN_RECORD: Layout = Layout {
    newest_format: NEWEST_RESULT,
    keys: &[
        Key::renamed("", "judgement", "report"),
        artifacts(""),
        result("report"),
        result("report.findings.*"),
        findings("report.findings.*", "kind"),
        Key::renamed("report", "figures", "metrics"),
        Key::renamed("report.metrics", "refused", "rejected"),
        Key::renamed("report.metrics", "unread", "unread_streams"),
        result("expected"),
        findings("expected", "findings"),
    ],
    drills: Some(("", "scenario")),
};

/// `matrix.json`, and track records.
pub const MATRIX: Layout = Layout {
    newest_format: NEWEST,
    keys: &[
        Key::renamed("rows.*.cells.*", "held", "passed"),
        Key::renamed("rows.*.cells.*", "broken", "failed"),
        artifacts("rows.*.cells.*"),
        result("rows.*.cells.*.expected"),
        findings("rows.*.cells.*.expected", "findings"),
        result("rows.*.cells.*.history.*"),
        Key::renamed("rows.*.cells.*.history.*", "broken_by", "failed_by").with_values(FINDINGS),
        // All ranges of a cell.
        Key::renamed("rows.*.cells.*.*", "least", "min"),
        Key::renamed("rows.*.cells.*.*", "most", "max"),
    ],
    drills: Some(("rows.*", "scenario")),
};

/// `restore-test.json`.
pub const RESTORE_TEST: Layout = Layout {
    newest_format: restore_test::FORMAT as u64,
    keys: &[
        Key::renamed("", "of_account", "is_account"),
        result(""),
        artifacts(""),
        Key::renamed("checks.*", "outcome", "result").with_values(RESULTS),
        Key::renamed("checks.*", "means", "explanation"),
        result("streams.*"),
        Key::renamed("streams.*", "came_back", "restored"),
        Key::renamed("streams.*", "remarks", "notes"),
        Key::renamed("streams.*.checks.*", "outcome", "result").with_values(RESULTS),
        Key::renamed("streams.*.checks.*", "means", "explanation"),
    ],
    drills: None,
};

/// `exploration.json`, which release 1b3dcf3 did not have.
pub const EXPLORATION: Layout = Layout {
    newest_format: NEWEST,
    keys: &[],
    drills: None,
};

/// Up to 0.1.4, only the `result.json` of a run had its details. They stay unknown if that file is out of reach.
pub(crate) fn complete_line_of_matrix(run: &mut Run) {
    if run.recovery.is_some() {
        return;
    }
    let json = fs::read(run.artifacts.join(Run::FILE)).unwrap_or_default();
    if let Ok(stored) = RUN_RECORD.parse::<Run>(&json) {
        run.recovery = stored.recovery;
        run.apps = stored.apps;
        run.delivery = stored.delivery;
        run.coverage = stored.coverage;
        run.cause = stored.cause;
        run.servers = stored.servers;
    }
}

impl Layout {
    /// Parses a document with old keys, current keys, or both.
    pub fn parse<T: DeserializeOwned>(&self, json: &[u8]) -> serde_json::Result<T> {
        parse_upgraded(json, |document| self.upgrade(document))
    }

    /// Parses an object that has the document under a key.
    pub(crate) fn parse_inside<T: DeserializeOwned>(
        &self,
        key: &str,
        json: &[u8],
    ) -> serde_json::Result<T> {
        parse_upgraded(json, |outer| {
            if let Some(document) = outer.get_mut(key) {
                self.upgrade(document);
            }
        })
    }

    fn upgrade(&self, document: &mut Value) {
        upgrade(document, self.keys);
        // Guarantees are not in `keys`, because their names also depend on the drill.
        let Some((at, name)) = self.drills else {
            return;
        };
        let (old_key, key) = GUARANTEE_KEY;
        for_each_object(document, at, &mut |object| {
            let text = |key| object.get(key).and_then(Value::as_str);
            if let (Some(drill), Some(guarantee)) = (text(name), text(old_key)) {
                let guarantee = Value::from(current_guarantee(drill, guarantee));
                object.entry(key).or_insert(guarantee);
            }
        });
    }
}
