//! The old keys of JSON documents about runs, matrices, restore tests and labs.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use lifeboat_check::compat::keys::{Key, add_old_keys, for_each_object, parse_upgraded, upgrade};
use lifeboat_drill::compat::words::{
    FINDINGS, GUARANTEE_KEY, RESULTS, current_guarantee, old_guarantee,
};

/// The renamed parts of a kind of document.
pub(crate) struct Layout {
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

/// A key with kinds of findings that kept its name. The output has the current kinds.
const fn findings(at: &'static str, key: &'static str) -> Key {
    Key::renamed(at, key, key).with_values(FINDINGS)
}

/// `result.json`, and the run in a line of `results.jsonl`.
pub(crate) const RUN_RECORD: Layout = Layout {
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

/// The output of `drill run` and `lab down`.
pub(crate) const RUNS: Layout = Layout {
    keys: &[
        result("runs.*"),
        Key::renamed("runs.*", "refused", "rejected"),
        artifacts("runs.*"),
        result("runs.*.findings.*"),
    ],
    drills: Some(("runs.*", "scenario")),
};

/// The output of `drill list`.
pub(crate) const DRILLS: Layout = Layout {
    keys: &[],
    drills: Some(("*", "name")),
};

/// `matrix.json`, and track records.
pub(crate) const MATRIX: Layout = Layout {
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

/// `restore-test.json`, and the output of `restore test`.
pub(crate) const RESTORE_TEST: Layout = Layout {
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
pub(crate) const EXPLORATION: Layout = Layout {
    keys: &[],
    drills: None,
};

const LAB_STATUS: Layout = Layout {
    keys: &[
        artifacts(""),
        Key::renamed("load", "refused", "rejected"),
        Key::renamed("steps.*", "end", "result"),
    ],
    drills: None,
};

/// From current to old names. The result of a step is an object with exactly one key, so it can't have both.
const OLD_STEP_RESULTS: &[Key] = &[
    Key::renamed("steps.*.end", "failed", "broken"),
    Key::renamed("steps.*.end", "not-run", "impossible"),
];

impl Layout {
    /// Parses a document with old keys, current keys, or both.
    pub(crate) fn parse<T: DeserializeOwned>(&self, json: &[u8]) -> serde_json::Result<T> {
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

    /// Returns a document with the old keys beside the current ones.
    pub(crate) fn with_old_keys(&self, document: &impl Serialize) -> serde_json::Result<Value> {
        let mut document = serde_json::to_value(document)?;
        add_old_keys(&mut document, self.keys);
        let (old, new) = GUARANTEE_KEY;
        self.copy_guarantees(&mut document, (new, old), old_guarantee);
        Ok(document)
    }

    fn upgrade(&self, document: &mut Value) {
        upgrade(document, self.keys);
        self.copy_guarantees(document, GUARANTEE_KEY, current_guarantee);
    }

    /// Guarantees are not in `keys`, because their names also depend on the drill.
    fn copy_guarantees(
        &self,
        document: &mut Value,
        (from, to): (&str, &str),
        rename: for<'a> fn(&str, &'a str) -> &'a str,
    ) {
        let Some((at, name)) = self.drills else {
            return;
        };
        for_each_object(document, at, &mut |object| {
            let text = |key| object.get(key).and_then(Value::as_str);
            if let (Some(drill), Some(guarantee)) = (text(name), text(from)) {
                let guarantee = Value::from(rename(drill, guarantee));
                object.entry(to).or_insert(guarantee);
            }
        });
    }
}

/// Returns the status of a lab with the old keys beside the current ones.
pub(crate) fn lab_status_with_old_keys(status: &impl Serialize) -> serde_json::Result<Value> {
    let mut document = LAB_STATUS.with_old_keys(status)?;
    upgrade(&mut document, OLD_STEP_RESULTS);
    Ok(document)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn steps_of_labs_have_their_old_result_under_the_old_key() {
        let reason = json!({ "reason": "no" });
        let results = [
            (json!(null), json!(null)),
            (json!("done"), json!("done")),
            (json!({ "failed": reason }), json!({ "broken": reason })),
            (
                json!({ "not-run": reason }),
                json!({ "impossible": reason }),
            ),
        ];
        for (new, old) in results {
            let status = lab_status_with_old_keys(&json!({ "steps": [{ "result": new }] }));
            let expected = json!({ "steps": [{ "result": new, "end": old }] });
            assert_eq!(status.unwrap(), expected);
        }
    }
}
