//! The old names and labels of the metrics of drills and restore tests.

use lifeboat_drill::compat::words::{GUARANTEE_KEY, RESULTS, old, old_guarantee};

type Label = (&'static str, String);

/// The beginnings of old and of current names, and the old name of the label `result`. The first match counts.
const METRICS: &[(&str, &str, &str)] = &[
    ("lifeboat_drill_verdict", "lifeboat_drill_result", "verdict"),
    (
        "lifeboat_rehearsal_verdict",
        "lifeboat_restore_test_result",
        "verdict",
    ),
    ("lifeboat_rehearsal_", "lifeboat_restore_test_", "outcome"),
];

/// A metric under its old name.
pub(crate) struct OldMetric {
    pub(crate) name: String,
    result_label: &'static str,
}

impl OldMetric {
    /// Returns the old metric with the same values as a current one, if it was renamed.
    pub(crate) fn of(current: &str) -> Option<Self> {
        METRICS.iter().find_map(|(old, new, result_label)| {
            let name = format!("{old}{}", current.strip_prefix(new)?);
            Some(Self { name, result_label })
        })
    }

    /// Converts the labels of the current metric.
    pub(crate) fn labels(&self, current: &[Label]) -> Vec<Label> {
        let kept = current.iter().filter(|(name, _)| *name != GUARANTEE_KEY.1);
        let convert = |(name, value): &Label| match *name {
            "result" => (self.result_label, old(RESULTS, value).to_owned()),
            name => (name, value.clone()),
        };
        kept.map(convert).collect()
    }
}

/// The old label of a drill's guarantee. Metrics that kept their name have both labels, because a second series
/// would double their sums.
pub(crate) fn old_guarantee_label(drill: &str, guarantee: &str) -> Label {
    (GUARANTEE_KEY.0, old_guarantee(drill, guarantee).to_owned())
}
