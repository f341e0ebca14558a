//! Compares a run with the bounds of its known failure, which excuses that failure only.

use semver::Version;

use super::super::file::Scenario;
use crate::checker::CheckReport;
use crate::model::{ExpectedResult, FindingKind, TestResult};
use crate::steps::{STEPS, Step};
use lifeboat_check::compat::remarks::is_failure_of;
use lifeboat_model::internal::did_you_mean;
use lifeboat_spec::internal::Result;

impl Scenario {
    /// The expected result of a run. If the run breaks a bound of the known failure, it is `pass`, and names the bound.
    pub fn expected_result(&self, server: &Version, report: &CheckReport) -> ExpectedResult {
        let expected = self.expect.result_for(server);
        let Some(known) = self.expect.known_failure(server) else {
            return expected;
        };
        let failures = || {
            let findings = report.findings.iter();
            findings.filter(|finding| finding.result == TestResult::Fail)
        };
        let mut broken = Vec::new();
        let (lost, acknowledged) = (report.metrics.lost, report.metrics.acknowledged);
        if let Some(bound) = &known.max_lost
            && failures().any(|finding| finding.kind.is_loss())
            && !bound.allows(lost, acknowledged)
        {
            broken.push(format!(
                "{lost} of {acknowledged} acknowledged messages are lost, but `max_lost` is {bound}"
            ));
        }
        let allowed: Vec<_> = known.steps.iter().map(|name| name.as_str()).collect();
        let failed_steps = failures().filter(|finding| finding.kind == FindingKind::StepFailed);
        for step in failed_steps.filter_map(|finding| self.step_of(&finding.text)) {
            if !allowed.is_empty() && !allowed.contains(&step.name()) {
                let (name, allowed) = (step.name(), allowed.join(", "));
                broken.push(format!(
                    "step {name} failed, but `steps` has only {allowed}"
                ));
            }
        }
        if broken.is_empty() {
            return expected;
        }
        expected.not_excused(&broken.join("; "))
    }

    /// The step that a finding is about.
    fn step_of(&self, finding: &str) -> Option<&Step> {
        let mut steps = self.steps.iter();
        steps.find(|step| is_failure_of(finding, &step.to_string()))
    }

    /// Checks that known failures name kinds of steps. The scenario may lack them, because labs can end early.
    pub(super) fn check_known_steps(&self) -> Result<()> {
        let kinds: Vec<_> = STEPS.iter().map(|kind| kind.name).collect();
        let mut names = self.expect.known.iter().flat_map(|known| &known.steps);
        let Some(name) = names.find(|name| !kinds.contains(&name.as_str())) else {
            return Ok(());
        };
        let hint = did_you_mean(name, &kinds);
        Err(name.error(format!(
            "unknown step `{name}` in `steps`; use the key of a [[step]] table{hint}"
        )))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::{Catalog, Source};
    use super::*;
    use crate::checker::{Finding, Metrics};
    use FindingKind::{Damaged, LostSuffix, StepFailed};

    const SERVER: Version = Version::new(2, 15, 1);

    /// A drill whose known failure has more keys.
    fn load(keys: &str) -> Result<Source, String> {
        let text = format!(
            r#"name = "a"
guarantee = "replica-repair"
about = "b"
stream = [{{ name = "ORDERS", subjects = ["orders.>"] }}]
step = [{{ publish = {{ stream = "ORDERS", messages = 9 }} }}, {{ wait_replicas = {{ stream = "ORDERS" }} }}]
[expect]
lost = "nothing"
[[expect.known]]
server = "*"
result = "fail"
because = "a defect"
{keys}"#
        );
        Source::parse(Path::new("a.toml"), text).map_err(|error| error.to_string())
    }

    /// Why a run that lost some of 1000 messages is unexpected.
    fn objection(keys: &str, (kind, text): (FindingKind, &str), lost: u64) -> Option<String> {
        let (result, text) = (TestResult::Fail, text.to_owned());
        let report = CheckReport {
            result,
            findings: vec![Finding::new(kind, result, &text)],
            metrics: Metrics {
                acknowledged: 1000,
                lost,
                ..Metrics::default()
            },
        };
        let scenario = load(keys).unwrap().scenario;
        let expected = scenario.expected_result(&SERVER, &report);
        let objection = expected.objection(&[kind]);
        assert_eq!(expected.is_met_by(result, &[kind]), objection.is_none());
        objection
    }

    #[test]
    fn a_loss_is_excused_up_to_its_bound() {
        let loss = (LostSuffix, "");
        for (keys, most) in [("max_lost = 7", 7), ("max_lost = \"25%\"", 250)] {
            assert_eq!(objection(keys, loss, most), None);
            let text = objection(keys, loss, most + 1).unwrap();
            assert!(text.starts_with(&format!("{} of 1000", most + 1)), "{text}");
        }
        assert_eq!(objection("", loss, 1000), None);
        // Without a finding of a loss, the scenario expects these messages to be lost.
        assert_eq!(objection("max_lost = 7", (Damaged, ""), 500), None);
    }

    #[test]
    fn only_the_named_steps_may_fail() {
        let wait = "wait until all replicas of ORDERS are complete: waited 60s";
        let wait = (StepFailed, wait);
        assert_eq!(objection("", wait, 0), None);
        assert_eq!(objection("steps = [\"wait_replicas\"]", wait, 0), None);
        assert_eq!(
            objection("steps = [\"publish\"]", wait, 0).unwrap(),
            "step wait_replicas failed, but `steps` has only publish"
        );
    }

    #[test]
    fn a_drill_may_pass_only_after_the_last_measured_version() {
        let scenario = load("last_measured = \"2.15.1\"").unwrap().scenario;
        for (server, may_pass) in [
            ("2.14.6", false),
            ("2.14.11", true),
            ("2.15.1", false),
            ("2.16.0-RC.1", true),
        ] {
            let expected = scenario.expect.result_for(&server.parse().unwrap());
            assert_eq!(expected.is_met_by(TestResult::Pass, &[]), may_pass);
            assert_eq!(expected.is_unmeasured(), may_pass);
            assert!(expected.is_met_by(TestResult::Fail, &[Damaged]));
        }
    }

    #[test]
    fn each_series_has_its_own_last_measured_version() {
        let scenario = load(r#"last_measured = ["2.12.3", "2.14.10", "2.15.1"]"#)
            .unwrap()
            .scenario;
        let is_unmeasured = |server: &str| {
            scenario
                .expect
                .result_for(&server.parse().unwrap())
                .is_unmeasured()
        };
        assert_eq!(
            ["2.11.11", "2.12.3", "2.14.10", "2.15.1"].map(is_unmeasured),
            [false; 4]
        );
        assert_eq!(
            ["2.11.12", "2.12.4", "2.14.11-RC.1", "2.15.2"].map(is_unmeasured),
            [true; 4]
        );
    }

    #[test]
    fn built_in_drills_expect_what_newer_patches_do() {
        let catalog = Catalog::built_in().unwrap();
        let excuses = |drill: &str, server: &str, kinds: &[FindingKind]| {
            let scenario = catalog.find(drill).unwrap().scenario;
            scenario
                .expect
                .result_for(&server.parse().unwrap())
                .is_met_by(TestResult::Fail, kinds)
        };
        let damaged = "r1-compressed-flipped-bit-index-removed";
        let not_started = [StepFailed, FindingKind::ReplicaCount, LostSuffix];
        for (server, is_newer) in [
            ("2.14.6", false),
            ("2.14.10", true),
            ("2.15.1", false),
            ("2.15.3", true),
        ] {
            assert_eq!(excuses(damaged, server, &not_started), is_newer, "{server}");
            assert!(
                excuses("r3-restored-then-scaled", server, &[StepFailed]),
                "{server}"
            );
            let skips = excuses(
                "one-of-two-filters-purged",
                server,
                &[FindingKind::Undelivered],
            );
            assert_eq!(skips, server == "2.14.6", "{server}");
        }
    }

    #[test]
    fn invalid_bounds_are_rejected_with_their_line() {
        for (keys, expected) in [
            ("max_lost = -1", "for example, `max_lost = \"10%\"`"),
            ("max_lost = \"101%\"", "use a number of messages"),
            ("max_lost = 0.5", "for example, `max_lost = \"10%\"`"),
            (
                "max_lost = 5\nfindings = [\"damaged\"]",
                "add `lost-prefix`",
            ),
            (
                "steps = [\"run\"]\nfindings = [\"damaged\"]",
                "add `step-failed`",
            ),
            (
                "steps = [\"wait_replica\"]",
                "did you mean `wait_replicas`?",
            ),
            ("last_measured = \"2.15\"", "version"),
            ("last_measured = [\"2.14.6\", \"2.15\"]", "version"),
            ("last_measured = []", "the list is empty"),
        ] {
            let error = load(keys).unwrap_err();
            assert!(error.starts_with("a.toml:12:"), "{error}");
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn built_in_failures_bound_their_loss_and_name_their_steps() {
        for Source { scenario, .. } in Catalog::built_in().unwrap().all() {
            for known in &scenario.expect.known {
                let name = format!("{} on {}", scenario.name, known.server);
                let loses = known.findings.iter().any(|kind| kind.is_loss());
                assert_eq!(known.max_lost.is_some(), loses, "{name}: max_lost");
                let has_steps = known.findings.contains(&StepFailed);
                assert_eq!(!known.steps.is_empty(), has_steps, "{name}: steps");
                for step in &known.steps {
                    let mut own = scenario.steps.iter();
                    assert!(own.any(|own| own.name() == **step), "{name}: {step}");
                }
            }
        }
    }
}
