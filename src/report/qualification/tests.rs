//! The whole reports of sketched qualifications.

use insta::assert_snapshot;
use lifeboat_compare::{Features, Improvement, Mismatch, Rank, Regression};
use serde_json::{Value, json};

use super::*;
use lifeboat_check::model::TestResult;
use lifeboat_lab::internal::qualify::{
    Account, Change, Check, Evidence, Refusal, StageRuns, Usage, find_defects, judge_stages,
};
use lifeboat_lab::internal::scenario::Stage;

/// `runs` has a sketch for each drill that does not just pass.
fn qualification(versions: [&str; 2], streams: &Value, runs: &[(Stage, &str)]) -> Qualification {
    let stages = Stage::ALL.map(|stage| {
        let sketch = runs.iter().find(|(sketched, _)| *sketched == stage);
        StageRuns::sketch(stage, sketch.map_or(". .", |(_, text)| text))
    });
    let [old, new] = versions.map(|version| version.parse().unwrap());
    let defects = find_defects(&Account::sketch(streams), &old, &new);
    Qualification {
        from: old.to_string(),
        to: new.to_string(),
        date: String::from("2027-01-05"),
        stages: judge_stages(&stages),
        known_defects: defects.new,
        fixed_defects: defects.fixed,
        directory: "qualify".into(),
        ..Qualification::default()
    }
}

fn plain(versions: [&str; 2], runs: &[(Stage, &str)]) -> Qualification {
    qualification(versions, &json!([{ "name": "A", "num_replicas": 3 }]), runs)
}

fn change(
    number: usize,
    features: &[&str],
    streams: &[&str],
    evidence: Option<Evidence>,
) -> Change {
    Change {
        number,
        mismatch: Mismatch::new(
            Rank::Messages,
            "fetch.sequences",
            [json!([1, 2]), json!([2])],
        ),
        evidence,
        features: Features::named(features.iter().copied()),
        is_replicated: false,
        has_restart: true,
        streams: streams.iter().map(|name| (*name).to_owned()).collect(),
        is_cut_short: false,
        gone_in: None,
        repeat: format!("lifeboat servers compare --replay qualify/differences/{number}.json"),
    }
}

fn reports(qualification: &Qualification, result: TestResult) -> String {
    assert_eq!(qualification.result(), result);
    let (text, junit) = (text(qualification), junit(qualification).unwrap());
    assert!(text.lines().count() <= 30, "{text}");
    format!(
        "==== text\n{text}\n\n==== Markdown\n{}\n==== JUnit\n{junit}",
        markdown(qualification)
    )
}

#[test]
fn regressions_of_unused_features_are_things_to_check() {
    let mut qualification = plain(["2.12.8", "2.14.6"], &[]);
    let stops = Evidence::Regression(Regression::StopsResponding);
    let contradicts = Evidence::Regression(Regression::ContradictsItself);
    qualification.changes = vec![
        change(1, &["Nats-Expected-Last-Msg-Id"], &[], Some(stops)),
        change(2, &["start_sequence"], &[], Some(contradicts)),
        change(3, &["purge"], &[], None),
    ];
    assert_snapshot!(reports(&qualification, TestResult::Pass));
}

#[test]
fn a_regression_of_a_used_feature_rejects() {
    let mut qualification = plain(["2.11.1", "2.11.2"], &[]);
    qualification.features = Features::named(["filter_subjects"]);
    let reverted = Evidence::Regression(Regression::RevertedIn("2.15.1".parse().unwrap()));
    let fix = Evidence::Improvement(Improvement::ContradictedItself);
    qualification.changes = vec![
        change(1, &["filter_subjects"], &["A"], Some(reverted)),
        change(2, &[], &["A"], Some(fix)),
    ];
    qualification.changes[0].gone_in = Some("2.11.3".parse().unwrap());
    assert_snapshot!(reports(&qualification, TestResult::Fail));
}

#[test]
fn a_known_defect_says_what_an_unshrunk_change_needs() {
    let streams = json!([{ "name": "A", "num_replicas": 3 }]);
    let mut qualification = qualification(["2.12.8", "2.14.6"], &streams, &[]);
    let stops = Evidence::Regression(Regression::StopsResponding);
    let features = ["Nats-Expected-Last-Msg-Id", "purge"];
    qualification.changes = vec![change(1, &features, &[], Some(stops))];
    qualification.changes[0].is_cut_short = true;
    assert_eq!(qualification.result(), TestResult::Pass);

    let mut usage = Usage::of(&Account::sketch(&streams));
    usage.add(&Features::named([features[0]]));
    qualification.narrow_changes(&usage);
    assert_eq!(qualification.result(), TestResult::Fail);
}

#[test]
fn a_change_is_shown_if_its_features_are_used_on_different_streams() {
    let mut qualification = plain(["2.15.0", "2.15.1"], &[]);
    qualification.features = Features::named(["nak", "purge"]);
    qualification.changes = (1..=4)
        .map(|number| change(number, &["nak", "purge"], &[], None))
        .collect();
    let text = text(&qualification);
    assert_eq!(
        text.matches("no stream is known to combine them").count(),
        3,
        "{text}"
    );
    assert!(
        text.contains("1 of them with your features.\n    4.md: With"),
        "{text}"
    );
}

fn sourced_interest_stream() -> Qualification {
    let streams = json!([
        { "name": "E", "retention": "interest" },
        { "name": "ALL", "sources": [{ "name": "E" }] },
    ]);
    let runs = [
        (Stage::MixedVersions, "EE. ..."),
        (Stage::DaysAfter, ". E.E ..."),
        (Stage::NewBackup, "!!! ..."),
    ];
    qualification(["2.12.8", "2.14.6"], &streams, &runs)
}

#[test]
fn a_loss_of_today_is_fixed_without_a_way_back() {
    assert_snapshot!(reports(&sourced_interest_stream(), TestResult::Pass));
}

#[test]
fn a_required_way_back_rejects() {
    let mut qualification = sourced_interest_stream();
    qualification.requires_way_back = true;
    assert_eq!(qualification.result(), TestResult::Fail);
}

#[test]
fn a_way_back_that_fails_like_its_control_is_unknown() {
    let mut qualification = plain(["2.15.0", "2.15.1"], &[(Stage::WayBack, "AA A")]);
    let text = text(&qualification);
    assert!(
        text.contains("It is unknown whether you can go back"),
        "{text}"
    );
    assert_eq!(qualification.result(), TestResult::Pass);
    qualification.requires_way_back = true;
    assert_eq!(qualification.result(), TestResult::Inconclusive);
}

#[rstest::rstest]
fn an_unfinished_check_is_unknown(#[values(Check::Definitions, Check::Answers)] check: Check) {
    let mut qualification = plain(["2.15.0", "2.15.1"], &[]);
    qualification.unfinished = vec![check.unfinished("n1 did not start")];
    let reports = reports(&qualification, TestResult::Inconclusive);
    let case = format!(r#"<testcase name="{}">"#, check.name());
    assert!(
        reports.contains(&case) && reports.contains("did not start"),
        "{reports}"
    );
}

#[test]
fn a_failed_drill_and_its_defect_are_one_entry() {
    let qualification = plain(["2.12.4", "2.12.5"], &[(Stage::DaysAfter, "AAA ...")]);
    assert_snapshot!(reports(&qualification, TestResult::Fail));
}

#[test]
fn a_single_failure_is_unknown() {
    let qualification = plain(["2.15.0", "2.15.1"], &[(Stage::NodeAway, "!.. ...")]);
    assert_snapshot!(reports(&qualification, TestResult::Inconclusive));
}

#[test]
fn refused_consumers_reject() {
    let mut qualification = plain(["2.14.6", "2.15.1"], &[(Stage::DaysAfter, "A.. A.A AA.")]);
    qualification.refused_definitions.push(Refusal {
        stream: String::from("A"),
        consumers: vec![String::from("d1000"), String::from("d1001")],
        error_code: 10026,
        reason: String::from("maximum consumers limit reached"),
    });
    assert_snapshot!(reports(&qualification, TestResult::Fail));
}
