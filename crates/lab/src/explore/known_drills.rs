//! Recognises failures that built-in drills are known to show, so that they need no reduction.

use semver::Version;

use super::faults::{faults, has_in_order};
use super::features::{features, stream_features};
use super::finding::Failure;
use lifeboat_check::history::LossScope;
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario::{Catalog, Scenario};
use lifeboat_spec::internal::{Setup, StreamSpec};

/// Finds a built-in drill that explains a failure: on this server version, the drill is known to have all of its findings,
/// and the failure has the settings of the drill, and its faults in the same order.
pub(super) fn known_drill(failure: &Failure, catalog: &Catalog) -> Option<String> {
    let server: Version = failure.server.parse().ok()?;
    let scenario = failure.schedule.source("failed", "x").ok()?.scenario;
    let drills = catalog.all().iter().map(|source| &source.scenario);
    let known = drills.filter(|drill| {
        let expected = drill.expect.result_for(&server);
        let mut findings = failure.findings.iter();
        // Random drills cut the power only where nothing may be lost.
        drill.expect.lost != LossScope::Unsynced
            && expected.result == TestResult::Fail
            && findings.all(|finding| expected.findings.contains(finding))
            && contains_drill(&scenario, drill)
    });
    // A drill with a single kill explains many failures, so the most specific one is the best guess.
    let closest =
        known.max_by_key(|drill| faults(&drill.steps).len() + features(&drill.setup).len());
    closest.map(|drill| drill.name.clone())
}

/// Whether a random drill has the faults and the settings of a built-in one.
fn contains_drill(scenario: &Scenario, drill: &Scenario) -> bool {
    has_in_order(&faults(&scenario.steps), &faults(&drill.steps))
        && has_settings_of(&scenario.setup, &drill.setup)
}

fn has_settings_of(setup: &Setup, drill: &Setup) -> bool {
    let mut streams = drill.streams.iter();
    drill.cluster.regions.is_empty()
        && drill.recovery_cluster.is_none()
        && features(drill).is_subset(&features(setup))
        && streams.all(|stream| setup.streams.iter().any(|other| is_like(other, stream)))
}

/// Whether a stream has the settings of one in a drill.
fn is_like(stream: &StreamSpec, of_drill: &StreamSpec) -> bool {
    std::mem::discriminant(&stream.source) == std::mem::discriminant(&of_drill.source)
        && (stream.replicas > 1) == (of_drill.replicas > 1)
        && (of_drill.consumer_replicas.is_none()
            || of_drill.consumer_replicas == stream.consumer_replicas)
        && stream_features(of_drill).is_subset(&stream_features(stream))
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_check::checker::FindingKind;

    /// A failure of a random drill with a full disk, on a stream of several replicas.
    fn failure_with(findings: &[FindingKind]) -> Failure {
        let schedule = serde_json::json!({
            "nodes": 3,
            "replicas": 3,
            "settings": [],
            "steps": [{ "name": "fill_disk", "value": r#"{ node = "n2" }"#, "needs": [] }],
        });
        let schedule = serde_json::from_value(schedule).unwrap();
        Failure::example(schedule, "2.15.1", findings)
    }

    #[test]
    fn the_most_specific_drill_explains_a_failure() {
        let schedule = serde_json::json!({
            "nodes": 3,
            "replicas": 3,
            "settings": [{ "table": "config", "line": "max_msgs_per_subject = 5" }],
            "steps": [
                { "name": "delete_messages", "value": r#"{ stream = "ORDERS", every = 7 }"#, "needs": [] },
                { "name": "kill_all", "value": "{}", "needs": [] },
            ],
        });
        let schedule = serde_json::from_value(schedule).unwrap();
        let failure = Failure::example(schedule, "2.12.1", &[FindingKind::ReplicaDivergence]);
        let drill = known_drill(&failure, &Catalog::built_in().unwrap());
        assert_eq!(drill.as_deref(), Some("r3-subject-limit-deleted-killed"));
    }

    #[test]
    fn drills_explain_failures_with_their_faults_and_findings() {
        use FindingKind::{Altered, ReplicaDivergence, ReplicaIncomplete};
        let catalog = Catalog::built_in().unwrap();
        let drill_for = |findings: &[FindingKind]| known_drill(&failure_with(findings), &catalog);
        let lagging = [ReplicaIncomplete, ReplicaDivergence];
        let expected = Some(String::from("r3-disk-full"));
        assert_eq!(drill_for(&lagging), expected);
        assert_eq!(drill_for(&[ReplicaIncomplete, Altered]), None);
    }
}
