//! Tests the checkers by mutation. The histories in `histories/` were recorded by real drills, and pass. Each mutation
//! changes one of them, and decides from the history alone whether that is harmful. No code of the checkers takes part in
//! this decision.

mod account;
mod case;
mod clients;
mod sample;
mod stores;
mod workloads;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use lifeboat_check::checker::{CheckReport, check};
use lifeboat_check::model::TestResult;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};

use case::{Case, Choices, Mutation, Verdict};
use sample::{Sample, samples};

/// Each mutation is applied to each stream of each history, so it gets only this fraction of the cases.
const CASES_DIVISOR: u32 = 50;
/// The same for those that concern only one history.
const WORKLOAD_CASES_DIVISOR: u32 = 4;

#[test]
fn recorded_histories_pass() {
    for sample in samples() {
        let report = check(&sample.rules, &sample.events);
        let (name, findings) = (sample.name, report.findings);
        assert_eq!(report.result, TestResult::Pass, "{name}: {findings:#?}");
    }
}

#[test]
fn mutations_of_replicas_are_judged_rightly() {
    run(stores::MUTATIONS);
}

#[test]
fn mutations_of_what_clients_saw_are_judged_rightly() {
    run(clients::MUTATIONS);
}

#[test]
fn mutations_of_the_account_are_judged_rightly() {
    run(account::MUTATIONS);
}

#[test]
fn mutations_of_workloads_and_power_failures_are_judged_rightly() {
    let names = ["batches", "compare-and-set", "power", "workers"];
    let own = samples().filter(|sample| names.contains(&&*sample.name));
    run_on(own, workloads::MUTATIONS, WORKLOAD_CASES_DIVISOR);
}

fn run(mutations: &[(&str, Mutation)]) {
    run_on(samples(), mutations, CASES_DIVISOR);
}

fn run_on(samples: impl Iterator<Item = Sample>, mutations: &[(&str, Mutation)], divisor: u32) {
    let mut config = super::config();
    config.cases = config.cases.div_ceil(divisor);
    let config = Config {
        max_shrink_iters: 50,
        ..config
    };
    let mut seeds = TestRunner::new(config.clone());
    let mut failures = Vec::new();
    let judged = RefCell::new(BTreeSet::new());
    for sample in samples {
        let is_harmed = Cell::new(false);
        for stream in sample.streams.keys() {
            for &(name, mutation) in mutations {
                let mut runner = TestRunner::new_with_rng(config.clone(), seeds.new_rng());
                let result = runner.run(&any::<Choices>(), |choices| {
                    if let Some(verdict) = judge(&sample, stream, mutation, choices)? {
                        let is_harmful = verdict != Verdict::Harmless;
                        judged.borrow_mut().insert(name);
                        is_harmed.set(is_harmed.get() || is_harmful);
                    }
                    Ok(())
                });
                if let Err(error) = result {
                    failures.push(format!("{}, {stream}, {name}: {error}", sample.name));
                }
            }
        }
        if !is_harmed.get() {
            failures.push(format!("{}: no mutation was harmful", sample.name));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    let judged = judged.into_inner();
    for (name, _) in mutations {
        assert!(judged.contains(name), "`{name}` applies to no history");
    }
}

/// Applies a mutation, and compares the report of the checkers with its verdict.
fn judge(
    sample: &Sample,
    stream: &str,
    mutation: Mutation,
    choices: Choices,
) -> Result<Option<Verdict>, TestCaseError> {
    let mut case = Case::new(sample, stream, choices);
    let Some(verdict) = mutation(&mut case) else {
        return Ok(None);
    };
    let report = check(&sample.rules, &case.events);
    if agrees(&report, &verdict) {
        return Ok(Some(verdict));
    }
    let (notes, findings) = (case.notes.join(", "), report.findings);
    Err(TestCaseError::fail(format!(
        "{notes}: expected {verdict:?}, found {findings:?}"
    )))
}

fn agrees(report: &CheckReport, verdict: &Verdict) -> bool {
    let Verdict::Harmful(groups) = verdict else {
        return report.result == TestResult::Pass;
    };
    let failures = report.findings.iter();
    let failures = failures.filter(|finding| finding.result == TestResult::Fail);
    let kinds: Vec<_> = failures.map(|finding| finding.kind).collect();
    let mut groups = groups.iter();
    report.result == TestResult::Fail
        && groups.all(|group| group.iter().any(|kind| kinds.contains(kind)))
}
