//! Runs generated cases, and shrinks the first one that fails.

use std::cell::RefCell;
use std::str::FromStr;
use std::time::Instant;

use proptest::strategy::Strategy as _;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestError, TestRunner};
use tokio::runtime::Runtime;

use crate::case::Case;
use crate::generate;
use crate::run::{Races, run_case};
use crate::servers::Servers;
use crate::violation::{Rule, Violations};

/// With this many cases, a run without a race shows a defect of the test.
const CASES_WITH_RACES: u32 = 20;

pub(crate) fn setting<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} has the invalid value {text}")),
    )
}

fn rules(name: &str) -> Option<Vec<Rule>> {
    let parse = |rule: &str| {
        serde_json::from_value(rule.into()).unwrap_or_else(|error| panic!("{name}: {error}"))
    };
    Some(setting::<String>(name)?.split(',').map(parse).collect())
}

/// Runs cases one after the other on the same servers.
pub(crate) struct Session {
    pub(crate) servers: Servers,
    pub(crate) races: Races,
    version: Option<&'static str>,
    runtime: Runtime,
}

impl Session {
    pub(crate) fn start(version: Option<&'static str>, nodes: usize) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let servers = runtime.block_on(Servers::start(version, nodes));
        Self {
            servers,
            races: Races::default(),
            version,
            runtime,
        }
    }

    /// Returns the violations that the environment does not tolerate.
    pub(crate) fn run(&mut self, case: &Case) -> Violations {
        let began = Instant::now();
        let mut violations =
            self.runtime
                .block_on(run_case(&mut self.servers, case, &mut self.races));
        if setting::<u8>("CONTRACT_VERBOSE").is_some() {
            let case = if violations.0.is_empty() && began.elapsed().as_secs() < 8 {
                String::new()
            } else {
                case.to_json()
            };
            eprintln!("case in {:.1?}: {violations}{case}", began.elapsed());
        }
        if violations.has(Rule::Inconclusive) {
            // The servers may be the cause, and would fail the next cases too.
            self.servers = self
                .runtime
                .block_on(Servers::start(self.version, self.servers.nodes));
        }
        let (tolerated, only) = (
            rules("CONTRACT_TOLERATE").unwrap_or_default(),
            rules("CONTRACT_ONLY"),
        );
        violations.0.retain(|(rule, _)| {
            !tolerated.contains(rule) && only.as_ref().is_none_or(|only| only.contains(rule))
        });
        violations
    }
}

/// Runs `cases` cases, unless the environment asks for another number.
pub(crate) fn search(version: Option<&'static str>, nodes: usize, cases: u32, seed: u64) {
    search_with(version, nodes, cases, seed, |case| case);
}

/// Like [`search`], with backups that are points of a repository.
pub(crate) fn search_points(version: Option<&'static str>, nodes: usize, cases: u32, seed: u64) {
    search_with(version, nodes, cases, seed, |case| Case {
        points: true,
        ..case
    });
}

/// Like [`search_points`], with streams that allow direct gets, and a follower that lags.
pub(crate) fn search_batches(nodes: usize, cases: u32, seed: u64) {
    search_with(None, nodes, cases, seed, |case| Case {
        points: true,
        batches: true,
        ..case
    });
}

/// Like [`search`], with copies in a second account, and backups of the system.
pub(crate) fn search_systems(version: Option<&'static str>, nodes: usize, cases: u32, seed: u64) {
    search_with(version, nodes, cases, seed, Case::with_second_account);
}

fn search_with(
    version: Option<&'static str>,
    nodes: usize,
    cases: u32,
    seed: u64,
    adapt: fn(Case) -> Case,
) {
    let cases = setting("CONTRACT_CASES").unwrap_or(cases);
    let seed = setting("CONTRACT_SEED").unwrap_or(seed);
    let mut runner = TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(seed),
        max_shrink_iters: 10_000,
        // The test has to end before its time limit, to print the case.
        max_shrink_time: 1000 * setting("CONTRACT_SHRINK_SECONDS").unwrap_or(60),
        failure_persistence: None,
        ..Config::default()
    });
    let search = RefCell::new(Search {
        session: Session::start(version, nodes),
        cases: 0,
        rule: None,
        results: Vec::new(),
    });
    // A cluster needs several seconds for its elections after a restart.
    let restarts = if nodes == 1 { 0.3 } else { 0.1 };
    let generated = generate::case(restarts).prop_map(adapt);
    let result = runner.run(&generated, |case| search.borrow_mut().test(&case));
    let Search {
        session,
        cases: count,
        ..
    } = search.into_inner();
    let setup = format!(
        "{} with {nodes} nodes, seed {seed}",
        session.servers.version
    );
    let races = &session.races;
    match result {
        Ok(()) => eprintln!("{setup}: {count} cases, {races:?}"),
        Err(TestError::Fail(reason, case)) => panic!(
            "{setup}: case {count} failed. After shrinking:\n{reason}{}",
            case.to_json()
        ),
        Err(error) => panic!("{setup}: {error}"),
    }
    assert_eq!(races.direct_gets, 0, "{setup}: any replica answers those");
    let has_raced = races.changes > 0
        && (races.increments > 0 || (races.stalls > 0 && races.torn_snapshots > 0));
    assert!(
        has_raced || cases < CASES_WITH_RACES,
        "{setup}: too few races: {races:?}"
    );
}

struct Search {
    session: Session,
    /// The number of cases up to the first failure.
    cases: u32,
    /// What the first failure violated. Shrinking keeps to it.
    rule: Option<Rule>,
    /// The results during shrinking. Many of its steps lead to the same normalized case.
    results: Vec<(String, Result<(), TestCaseError>)>,
}

impl Search {
    fn test(&mut self, case: &Case) -> Result<(), TestCaseError> {
        let json = case.to_json();
        if let Some((_, result)) = self.results.iter().find(|(known, _)| *known == json) {
            return result.clone();
        }
        self.cases += u32::from(self.rule.is_none());
        let violations = self.session.run(case);
        self.rule = self
            .rule
            .or(violations.0.iter().map(|(rule, _)| *rule).min());
        let Some(rule) = self.rule else {
            return Ok(());
        };
        let result = match violations.has(rule) {
            true => Err(TestCaseError::fail(violations.to_string())),
            false => Ok(()),
        };
        self.results.push((json, result.clone()));
        result
    }
}
